package reconcile

import (
	"context"
	"slices"
	"sync"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/keeper"
	"ichor.maesh.dev/internal/exclusion"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/decide"
	"ichor.maesh.dev/reconcile/internal/ops"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// Backups holds the dependencies for taking backups.
type Backups struct {
	Opener keeper.Opener
	Spool  *backup.Spool
	Limits *keeper.Limits
}

// list lists the destinations of a cluster's backups: a snapshot, or a destination that can't be listed, keeps the cluster from being
// bootstrapped.
func (b *Backups) list(ctx context.Context, fleet *schema.Fleet, backups []*schema.TalosEtcdBackup, owner backup.Owner, noOwner error,
	state *statefile.State) Listing {
	listing := Listing{Snapshots: map[string][]string{}, Markers: map[string][]string{}, Problem: map[string]string{}}
	var mu sync.Mutex
	var group sync.WaitGroup
	for _, document := range backups {
		group.Go(func() {
			name := document.Metadata.Name
			contents, err := b.contents(ctx, fleet, document, owner, noOwner, state.Backups[name])
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				err = contents.IndexProblem
			}
			if err != nil {
				listing.Problem[name] = decide.Stable(err.Error())
			}
			for _, s := range contents.Snapshots {
				listing.Snapshots[name] = append(listing.Snapshots[name], s.Name)
			}
			listing.Snapshots[name] = slices.Concat(listing.Snapshots[name], contents.Foreign, contents.Unlisted)
			if contents.Indexed && len(listing.Snapshots[name]) == 0 {
				listing.Snapshots[name] = []string{"the snapshot index"}
			}
			if contents.Marker || contents.MarkerEnded { // either speaks of a past
				listing.Markers[name] = []string{backup.MarkerKey}
			}
		})
	}
	group.Wait()
	return listing
}

func (b *Backups) contents(ctx context.Context, fleet *schema.Fleet, document *schema.TalosEtcdBackup, owner backup.Owner, noOwner error,
	record *statefile.BackupState) (backup.Contents, error) {
	if noOwner != nil {
		return backup.Contents{}, noOwner
	}
	place, err := keeper.Reopen(ctx, b.Opener, fleet, document, owner, record)
	if err != nil {
		return backup.Contents{}, err
	}
	defer func() { _ = place.Close() }()
	return place.Look(ctx)
}

// owner is whose the cluster's snapshots are, as its bundle says.
func (w *worker) owner() (backup.Owner, error) {
	material := w.bundle.SealingMaterial()
	return backup.NewOwner(material.ClusterID, material.ClusterSecret, material.EncryptionSecret)
}

// tend tells the keeper of the cluster's backups what this pass knows.
func (w *worker) tend(ctx context.Context, desired Cluster, plan Plan, in core.Input) {
	if w.agent.backups == nil {
		return
	}
	owner, err := w.owner()
	if err != nil {
		w.logOnce("backups", err.Error(), func() { w.log.Error("cannot take backups", "problem", err) })
		return
	}
	if w.keeper == nil {
		w.agent.scrubber.Add(owner.Passphrase.Secret())
		w.keeper = keeper.New(keeper.Options{State: w.state, Opener: w.agent.backups.Opener, Spool: w.agent.backups.Spool, Limits: w.agent.backups.Limits,
			Identities: w.agent.identities, History: commitHistory{w}, Clock: w.agent.clock, Log: w.log, Scrubber: w.agent.scrubber})
	}
	w.endSupersededRestores(ctx, desired, plan.Next)
	want := keeper.Want{Fleet: w.good.Fleet, Backups: desired.Backups, Owner: owner, Hold: steps.BackupHold(plan.Next, in), Named: toRestore(plan.Next),
		CAs: plan.Next.Authorities.ForSnapshot(), Commit: w.good.Revision.Commit, Committed: w.good.Revision.Committed, Manages: managesAnyMachine(&in, plan.Next)}
	// The call follows this pass's hold, and the etcd that it starts is empty.
	if slices.ContainsFunc(plan.Actions, func(a core.Action) bool { return a.Kind == core.ActBootstrap }) {
		want.Hold = steps.AwaitsBootstrap
	}
	for _, name := range steps.WantedControlPlanes(&in, steps.Hold(&in, core.ViewEtcd(&in))) {
		node := w.nodes.Member(talos.Target{Name: name, Endpoint: in.CurrentEndpoint(name), ControlPlane: true})
		if exclusion.Recorded(plan.Next.Machines[name]) {
			want.Excluded = append(want.Excluded, node)
		} else {
			want.Nodes = append(want.Nodes, node)
		}
	}
	if w.agent.single {
		w.keeper.Update(want) // A hold must reach the backups that still run.
		w.due = func(ctx context.Context) { w.keeper.Once(ctx, want) }
		return
	}
	w.keeper.Tend(ctx, want)
}

// toRestore are the snapshots that accepted restores name, by backup, and what the restores are called. Until its marker a restore has no copy of
// its own, and may wait for days.
func toRestore(state *statefile.State) map[string]map[string]string {
	named := map[string]map[string]string{}
	for _, op := range state.Operations {
		if op.Phase.Over() || op.AcceptedAt.IsZero() || op.Kind != string(schema.OperationEtcdRestore) {
			continue
		}
		spec, refusal := ops.SpecOf(op)
		if refusal != nil || spec.EtcdRestore == nil {
			continue
		}
		backup := spec.EtcdRestore.BackupRef.Name
		if named[backup] == nil {
			named[backup] = map[string]string{}
		}
		named[backup][spec.EtcdRestore.Snapshot.Name] = op.Name
	}
	return named
}

// refresh takes the state that was written since the pass into the report.
func (w *worker) refresh() {
	state, _ := w.state.Known()
	w.mu.Lock()
	defer w.mu.Unlock()
	if state != nil {
		w.last.State = state
	}
}

// backupsOnce does what is due for the backups of each cluster, for an agent that makes one pass.
func (a *Agent) backupsOnce(ctx context.Context) {
	var group sync.WaitGroup
	for _, w := range a.current() {
		if w.due != nil && w.owned {
			group.Go(func() {
				w.due(ctx)
				w.refresh()
			})
		}
	}
	group.Wait()
}
