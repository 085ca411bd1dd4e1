package reconcile

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/reconcile/revisions"
	"ichor.maesh.dev/reconcile/verdicts"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos/bundles"
)

// promotionWatch follows the cluster that spec.rollout.after names.
type promotionWatch struct {
	*scope
	revision *selectedRevision

	source  Source
	commits *revisions.History
	// openState opens the state of the other cluster, which is only read.
	openState stateOpener

	// began is when the current pass started to observe, and observed that of the last stored one.
	began, observed statefile.Instant
	// upstream was read at readAt from state, which belongs to the cluster named in of.
	upstream *core.Upstream
	readAt   statefile.Instant
	state    stateReader
	of       string

	// files are the cluster's own, if it is followed, at the commit filesAt.
	files   map[string]string
	filesAt string
	// shared has the changes between the commits in sharedFor.
	shared    map[string]string
	sharedFor [2]string
}

// observe finds out whether a cluster waits for this one, and reads the cluster that this
// one waits for. That may be another agent's, so its record always comes from the store.
func (pw *promotionWatch) observe(ctx context.Context, in *core.Input, identities *sealed.Identities) {
	facts, fleet := in.Promotion(), pw.revision.contents().Fleet
	pw.began = pw.clocks.Now()
	facts.SincePass = pw.began.Since(pw.observed)
	// A mistake in the follower's document must not erase the record.
	facts.Followed = in.State.Soaks != nil && len(fleet.Broken) > 0 || slices.ContainsFunc(fleet.Clusters, func(c *schema.TalosCluster) bool {
		return c.Spec.Rollout.After != nil && c.Spec.Rollout.After.Cluster == pw.name
	})
	if facts.Followed {
		facts.Files = pw.ownFiles()
	}
	after := in.Cluster.Object.Spec.Rollout.After
	if after == nil {
		return
	}
	if pw.of != after.Cluster {
		pw.of, pw.state, pw.upstream = after.Cluster, nil, nil
	}
	// A foreground run would end before the next regular read.
	urgent := in.Foreground && in.State.SharedWait != nil
	if pw.upstream == nil || urgent || pw.began.Since(pw.readAt) >= pw.timing.Reread {
		pw.upstream, pw.readAt = &core.Upstream{}, pw.began
		if state, err := pw.readUpstream(ctx, identities); err == nil {
			pw.upstream.Soaks, pw.upstream.Problem = state.Soaks, status.CommitFailure(state)
			pw.upstream.Succeeded = state.Succeeded
			pw.upstream.Standstill = status.Standstill(state)
			pw.upstream.Halt = status.HaltOf(state)
		} else if pw.state = nil; !errors.Is(err, objectstore.ErrNotFound) {
			pw.upstream.Problem = "cannot read its state: " + verdicts.Stable(err.Error())
		}
	}
	pw.upstream.Object = fleet.Cluster(after.Cluster)
	facts.Upstream = pw.upstream
	facts.Base, facts.Shared = pw.sharedChanges(in.State)
	if len(facts.Shared) > 0 {
		pw.upstream.Uses = revisions.MachineFiles(fleet, after.Cluster)
	}
}

func (pw *promotionWatch) ownFiles() map[string]string {
	contents := pw.revision.contents()
	if pw.filesAt != contents.Revision.Commit {
		pw.files = revisions.FileDigests(contents.Fleet, pw.name)
		pw.filesAt = contents.Revision.Commit
	}
	return pw.files
}

// sharedChanges returns the last commit for which the cluster did not wait, and the shared files that have changed since.
// A new cluster's first commit is no change. Nor is an applied commit for which no wait is stored.
func (pw *promotionWatch) sharedChanges(state *clusterstate.State) (base string, changes map[string]string) {
	contents := pw.revision.contents()
	base = state.Revision.Applied
	var waiting []string
	if wait := state.SharedWait; wait != nil {
		base, waiting = wait.Base, wait.Files
	}
	if base == contents.Revision.Commit || base == "" && state.Origin == clusterstate.OriginNew {
		return base, nil
	}
	if base == "" {
		return base, pw.possibleChanges(contents.Fleet, waiting)
	}
	span := [2]string{base, contents.Revision.Commit}
	if pw.sharedFor == span {
		return base, pw.shared
	}
	revision, err := pw.source.At(base)
	if err != nil { // A force-push has removed that commit.
		return base, pw.possibleChanges(contents.Fleet, waiting)
	}
	pw.shared = revisions.SharedChanges(pw.commits.LoadToCompare(revision).Fleet, contents.Fleet, pw.name, waiting)
	pw.sharedFor = span
	return base, pw.shared
}

// possibleChanges is for machines that may run any earlier commit. Every shared file may have changed, and the
// cluster may have used any file that the other one has dropped since its last success.
func (pw *promotionWatch) possibleChanges(fleet *schema.Fleet, waiting []string) map[string]string {
	changes := revisions.SharedChanges(nil, fleet, pw.name, waiting)
	earlier := slices.Clone(waiting)
	if succeeded := pw.upstream.Succeeded; succeeded != nil {
		earlier = slices.AppendSeq(earlier, maps.Keys(succeeded.Digests))
	}
	used := slices.Concat(revisions.MachineFiles(fleet, pw.name), revisions.MachineFiles(fleet, pw.of))
	for _, file := range earlier {
		if !slices.Contains(used, file) {
			changes[file] = ""
		}
	}
	return changes
}

// awaitsOneOf reports whether a decided state, which may be nil, waits for the shared files of one of the clusters.
func (pw *promotionWatch) awaitsOneOf(clusters []string, state *clusterstate.State) bool {
	return state != nil && state.SharedWait != nil && slices.Contains(clusters, pw.of)
}

// readUpstream authenticates the other cluster's state with that cluster's secrets bundle.
func (pw *promotionWatch) readUpstream(ctx context.Context, identities *sealed.Identities) (*clusterstate.State, error) {
	if pw.state == nil {
		cluster := pw.revision.contents().Cluster(pw.of).Object
		if cluster == nil {
			return nil, fmt.Errorf("commit %.12s has no valid TalosCluster %s", pw.revision.contents().Revision.Commit, pw.of)
		}
		bundle, err := bundles.Open(pw.revision.contents().Fleet, cluster, identities)
		if err != nil {
			return nil, err
		}
		if pw.state, err = pw.openState(pw.of, bundle); err != nil {
			return nil, err
		}
	}
	return pw.state.Load(ctx)
}

// noteStored records that the current pass has stored its observation.
func (pw *promotionWatch) noteStored() { pw.observed = pw.began }

// stateReader reads the state of another cluster.
type stateReader interface {
	Load(ctx context.Context) (*clusterstate.State, error)
}
