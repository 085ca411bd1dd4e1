package keeper

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/survivor"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// reasonSurvivorUnusable is the reason of an attempt that found no database worth restoring.
const reasonSurvivorUnusable = "SurvivorUnusable"

// result is the snapshot of an attempt.
type result struct {
	*backup.Taken
	entry backup.Snapshot
	// unread is as in [clusterstate.BackupRequest].
	unread string
}

// take returns the snapshot for the attempt in progress. If etcd provides none
// and the request names survivors, it copies the newest one's database.
func (t *tender) take(ctx context.Context, place *Place, c backup.Contents, now forward) (*result, *problem) {
	want := t.keeper.wanted()
	take := backup.Take
	if t.precedesRestore() {
		take = backup.TakeReplaced
	}
	taken, err := take(ctx, t.nodes(), t.keeper.options.Spool, want.Owner.Passphrase, now)
	if err == nil {
		return &result{Taken: taken, entry: t.describe(place, taken)}, nil
	}
	if _, silent := errors.AsType[*backup.MemberError](err); !silent {
		return nil, ofSpool(err)
	}
	names := t.request().Survivors
	if len(names) == 0 {
		return nil, ofMember(err)
	}
	copied, failure := t.copySurvivor(ctx, names, now)
	if failure != nil {
		return nil, failure
	}
	if failure := t.refuseAsDefault(copied, c); failure != nil {
		_ = copied.Close()
		if copied.Unread != "" { // That member may still have newer data.
			failure = &problem{"Failed", fmt.Errorf("member: %s; %w", copied.Unread, failure)}
		}
		return nil, failure
	}
	if copied.Damaged != "" {
		t.log.Warn("skipped damaged etcd databases", "problem", t.keeper.options.Scrubber.Text(copied.Damaged))
	}
	entry := copied.Mark(t.describe(place, copied.Taken))
	return &result{Taken: copied.Taken, entry: entry, unread: t.verdict(&problem{err: errors.New(copied.Unread)}).Message}, nil
}

// nodes returns the control planes that the attempt in progress may read.
func (t *tender) nodes() []backup.Node {
	want := t.keeper.wanted()
	if !t.precedesRestore() {
		return want.Nodes
	}
	survivors := t.request().Survivors
	named := xslices.Filter(want.Excluded, func(node backup.Node) bool { return slices.Contains(survivors, node.Name()) })
	return slices.Concat(want.Nodes, named)
}

func (t *tender) copySurvivor(ctx context.Context, names []string, now forward) (*survivor.Copy, *problem) {
	want, options := t.keeper.wanted(), t.keeper.options
	known := t.nodes()
	var nodes []backup.Node
	for _, name := range names {
		at := slices.IndexFunc(known, func(node backup.Node) bool { return node.Name() == name })
		if at < 0 {
			return nil, &problem{"Failed", fmt.Errorf("member: %s is no longer an approved control plane", name)}
		}
		nodes = append(nodes, known[at])
	}
	copier := survivor.Copier{Spool: options.Spool, Passphrase: want.Owner.Passphrase, Clock: now, Drill: options.Drill}
	copied, err := copier.Newest(ctx, nodes)
	if errors.Is(err, survivor.ErrDamaged) {
		return nil, &problem{reasonSurvivorUnusable, err}
	}
	if err != nil {
		return nil, &problem{"Failed", fmt.Errorf("member: %w", err)}
	}
	return copied, nil
}

// refuseAsDefault keeps a member that may be corrupt, or has long been down, from supplying the default snapshot.
func (t *tender) refuseAsDefault(copied *survivor.Copy, c backup.Contents) *problem {
	if t.precedesRestore() {
		return nil
	}
	if copied.Blamed {
		return &problem{reasonSurvivorUnusable, errors.New(backup.BlamedMessage(copied.Member))}
	}
	newest, _ := c.Find("") // Without a snapshot, its revision is zero.
	if copied.Revision >= newest.Revision {
		return nil
	}
	return &problem{reasonSurvivorUnusable, fmt.Errorf("the database of %s (revision %d) is older than snapshot %s (revision %d)",
		copied.Member, copied.Revision, newest.Name, newest.Revision)}
}

// request returns the request that the attempt in progress serves, or the zero value.
func (t *tender) request() clusterstate.BackupRequest {
	if r := servedRequest(new(t.memory())); r != nil {
		return *r
	}
	return clusterstate.BackupRequest{}
}

// describe returns the index entry of the attempt's snapshot.
func (t *tender) describe(place *Place, taken *backup.Taken) backup.Snapshot {
	want, state, request := t.keeper.wanted(), t.known(), t.request()
	talosVersion, kubernetesVersion := versions(state, taken.Member)
	if c := want.Fleet.Cluster(t.document().Spec.ClusterRef.Name); c != nil && kubernetesVersion == "" {
		kubernetesVersion = c.Spec.KubernetesVersion
	}
	snapshot := place.Describe(taken, talosVersion, kubernetesVersion)
	snapshot.CAs = want.CAs
	snapshot.PreUpgrade = request.PreUpgrade
	snapshot.PreRestore = taken.Blamed || t.precedesRestore()
	snapshot.Requested = t.isRequested()
	return snapshot
}

// isRequested reports whether the attempt in progress serves a person's backup operation.
func (t *tender) isRequested() bool {
	state, request := t.known(), t.request()
	return state != nil && slices.ContainsFunc(state.Operations, func(op *clusterstate.OperationState) bool {
		return op.Digest == request.Digest && op.Kind == string(schema.OperationEtcdBackup)
	})
}

// precedesRestore reports whether the attempt in progress stores the data that a restore replaces.
func (t *tender) precedesRestore() bool {
	state, request := t.known(), t.request()
	return state != nil && slices.ContainsFunc(state.Operations, func(op *clusterstate.OperationState) bool {
		return op.Digest == request.Digest && op.Kind == string(schema.OperationEtcdRestore) && !op.Marked
	})
}

// versions are what the control plane runs that a snapshot came from.
func versions(s *clusterstate.State, member string) (talos, kubernetes string) {
	if s == nil {
		return "", ""
	}
	if m := s.Machines[member]; m != nil {
		return m.TalosVersion, m.Kubernetes
	}
	return "", ""
}
