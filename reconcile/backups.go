package reconcile

import (
	"context"
	"slices"
	"sync"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/keeper"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/revisions"
	"ichor.maesh.dev/reconcile/verdicts"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/exclusion"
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
func (b *Backups) list(ctx context.Context, fleet *schema.Fleet, backups []*schema.TalosEtcdBackup, owner backup.Owner, noOwner error) core.Listing {
	listing := core.Listing{Snapshots: map[string][]string{}, Markers: map[string][]string{}, Problem: map[string]string{}}
	var mu sync.Mutex
	var group sync.WaitGroup
	for _, document := range backups {
		group.Go(func() {
			name := document.Metadata.Name
			contents, err := b.contents(ctx, fleet, document, owner, noOwner)
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				err = contents.IndexProblem
			}
			if err != nil {
				listing.Problem[name] = verdicts.Stable(err.Error())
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

func (b *Backups) contents(ctx context.Context, fleet *schema.Fleet, document *schema.TalosEtcdBackup, owner backup.Owner, noOwner error) (backup.Contents, error) {
	if noOwner != nil {
		return backup.Contents{}, noOwner
	}
	place, err := b.Opener.Open(ctx, fleet, document, owner)
	if err != nil {
		return backup.Contents{}, err
	}
	defer func() { _ = place.Close() }()
	return place.Look(ctx)
}

// backupRunner runs a cluster's backups, independently of the passes.
type backupRunner struct {
	*scope
	secrets  *secretsBundle
	writer   *stateWriter
	revision *selectedRevision
	restores *restoreDriver
	reports  *reportBoard

	// places is nil if the agent takes no backups.
	places  *Backups
	source  Source
	commits *revisions.History
	keys    *keyring

	// keeper is nil until the first pass with backups.
	keeper *keeper.Keeper
	// due runs the backups that are due, for an agent that makes a single pass.
	due func(context.Context)
}

// dueRound returns the function that runs the due backups, or nil.
func (br *backupRunner) dueRound() func(context.Context) { return br.due }

func (br *backupRunner) addLabels(details *clusterstate.Details) {
	details.Snapshots = br.keeper.Labels()
}

// stop ends the backups that run. A later pass can start them again.
func (br *backupRunner) stop() {
	if br.keeper != nil {
		br.keeper.Stop()
	}
}

func (br *backupRunner) close() {
	if br.keeper != nil {
		br.keeper.Close()
	}
}

func (br *backupRunner) list(ctx context.Context, desired core.Cluster) core.Listing {
	if br.places == nil {
		return core.Listing{}
	}
	owner, err := br.secrets.owner()
	listing := br.places.list(ctx, br.revision.contents().Fleet, desired.Backups, owner, err)
	for name, problem := range listing.Problem {
		listing.Problem[name] = br.scrubber.Text(problem)
	}
	return listing
}

// tend tells the keeper of the cluster's backups what this pass knows.
func (br *backupRunner) tend(ctx context.Context, desired core.Cluster, plan core.Plan, in core.Input) {
	if br.places == nil {
		return
	}
	owner, err := br.secrets.owner()
	if err != nil {
		br.logOnce("backups", err.Error(), func() { br.log.Error("cannot take backups", "problem", err) })
		return
	}
	if br.keeper == nil {
		br.scrubber.Add(owner.Passphrase.Secret())
		br.keeper = keeper.New(keeper.Options{State: br.writer.lend(), Opener: br.places.Opener, Spool: br.places.Spool, Limits: br.places.Limits,
			Identities: br.keys.identities, History: commitHistory{br.source, br.commits, br.reports}, Clock: br.clock, Log: br.log, Scrubber: br.scrubber})
	}
	br.restores.endSuperseded(ctx, desired, plan.Next)
	want := keeper.Want{Fleet: br.revision.contents().Fleet, Backups: desired.Backups, Owner: owner, Hold: steps.BackupHold(plan.Next, in), Named: toRestore(plan.Next),
		CAs: plan.Next.Authorities.ForSnapshot(), Commit: br.revision.contents().Revision.Commit, Committed: br.revision.contents().Revision.Committed, Manages: managesAnyMachine(&in, plan.Next)}
	// The call follows this pass's hold, and the etcd that it starts is empty.
	if slices.ContainsFunc(plan.Actions, func(a core.Action) bool { return a.Kind == core.ActBootstrap }) {
		want.Hold = steps.AwaitsBootstrap
	}
	for _, name := range steps.WantedControlPlanes(&in, steps.Hold(&in, core.ViewEtcd(&in))) {
		node := br.secrets.nodes().Member(talos.Target{Name: name, Endpoint: in.CurrentEndpoint(name), ControlPlane: true})
		if exclusion.Recorded(plan.Next.Machines[name]) {
			want.Excluded = append(want.Excluded, node)
		} else {
			want.Nodes = append(want.Nodes, node)
		}
	}
	if br.mode.single {
		br.keeper.Update(want) // A hold must reach the backups that still run.
		br.due = func(ctx context.Context) { br.keeper.Once(ctx, want) }
		return
	}
	br.keeper.Tend(ctx, want)
}

// toRestore are the snapshots that accepted restores name, by backup, and what the restores are called. Until its marker a restore has no copy of
// its own, and may wait for days.
func toRestore(state *clusterstate.State) map[string]map[string]string {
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

// backupsOnce does what is due for the backups of each cluster, for an agent that makes one pass.
func (a *Agent) backupsOnce(ctx context.Context) {
	var group sync.WaitGroup
	for _, w := range a.current() {
		if due := w.backups.dueRound(); due != nil && w.writer.owns() {
			group.Go(func() {
				due(ctx)
				w.reports.refresh()
			})
		}
	}
	group.Wait()
}
