package reconcile

import (
	"context"
	"maps"
	"strings"
	"time"

	"ichor.maesh.dev/internal/sealed"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/decide"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// decide looks at the machines and decides; a second time with the listing of the backups where the first asks for it.
func (w *worker) decide(ctx context.Context, desired Cluster, state, next *statefile.State, operations *Operations) (Plan, core.Input, error) {
	identities, err := w.agent.identities()
	if err != nil {
		return Plan{}, core.Input{}, trouble("IdentityUnusable", "cannot use the age identity: %w", err)
	}
	w.publishFiles(w.good)
	w.publishMachines(state)
	w.renewComparer(desired, identities)
	desired.RenderedEndpoint = w.compare.Endpoint()
	sending := w.stillSending() // Before settleUnsent: a call that ends in between is still awaited.
	w.settleUnsent(next)
	age := w.writerAge()
	in := core.Input{Cluster: desired, State: next, WriterAge: &age, Timing: w.agent.timing, TrustedNetworks: w.agent.trusted, Mark: w.agent.mark,
		Sending: sending, Deferred: w.stillDeferred(), Operations: operations, Restore: w.restoreView(), NodeName: nodeNameIn(w.agent.config.NodeName, w.name),
		LocalAddresses: localAddresses(), RecoverFlags: w.agent.config.RecoverFlags, StateEndpoint: w.agent.config.StateEndpoint}
	in.NextBundle, in.OnlyOperations = w.nextBundle(), w.onlyOperations
	in.Foreground = w.agent.runner == statefile.RunnerApply
	in.Workloads.Readable = w.agent.config.OpenKubernetes != nil
	in.Workloads.Reverted = w.revertedSuspects()
	in.SetAges(w.known.Update(state, w.agent.clocks.Now()))
	w.observePromotion(ctx, &in, identities)
	in.SetPrevious(w.previous(state))
	in.Unlisted = w.contract.Refused()
	in.SetJobResults(w.jobs.results(w.agent.clocks.Now()))
	targets := core.Targets(desired, state)
	if err := w.look(ctx, desired, targets, &in); err != nil {
		return Plan{}, core.Input{}, err
	}
	plan := decide.Decide(in)
	if plan.NeedKubernetes && in.Kubernetes == nil {
		in.Kubernetes = w.lookAtKubernetes(ctx, desired, &in)
		plan = decide.Decide(in)
	}
	plan = w.decideWithWorkloads(ctx, desired, &in, plan)
	if plan.NeedGates {
		in.Gates.View = w.observeGates(ctx, desired, plan.Next)
		plan = w.decideWithWorkloads(ctx, desired, &in, decide.Decide(in))
	}
	if plan.NeedBackups {
		listing := w.listBackups(ctx, desired, state)
		in.Backups = &listing
		// Listing may take long, and what hangs on it must rest on what the machines show now.
		if err := w.look(ctx, desired, targets, &in); err != nil {
			return Plan{}, core.Input{}, err
		}
		plan = w.decideWithWorkloads(ctx, desired, &in, decide.Decide(in))
	}
	if w.checkBeforeChange(ctx, &in, plan) {
		plan = w.decideWithWorkloads(ctx, desired, &in, decide.Decide(in))
	}
	return plan, in, nil
}

// previous returns the cluster at the applied commit if a newer one changes it, or nil. Without
// that commit, as after a force-push, no upgrade starts.
func (w *worker) previous(state *statefile.State) *core.Previous {
	if state.Revision.Applied == "" || w.filesUnchanged(state) {
		return nil
	}
	revision, err := w.agent.source.At(state.Revision.Applied)
	if err != nil {
		return nil
	}
	cluster := w.agent.history.LoadToCompare(revision).Cluster(w.name)
	if cluster.Object == nil {
		return nil
	}
	return &core.Previous{Cluster: cluster, Compared: func(name string) bool { return !w.stored[name].IsZero() }}
}

// renewComparer replaces the comparer when the cluster's files or the identities have changed.
func (w *worker) renewComparer(desired Cluster, identities *sealed.Identities) {
	files := w.good.Digest(w.name)
	if w.compare != nil && w.compare.files == files && w.compare.identities == identities {
		w.compare.fleet = w.good.Fleet // releases the older revision
		return
	}
	compare := NewComparer(w.good.Fleet, desired.Object, w.bundle, identities, w.agent.mark)
	compare.files = files
	if w.compare != nil {
		compare.follow(w.compare)
	}
	w.compare = compare
}

// look observes the machines, and compares each with what it should run.
func (w *worker) look(ctx context.Context, desired Cluster, targets []talos.Target, in *core.Input) error {
	seen := Observe(ctx, w.nodes, targets, w.agent.timing)
	in.Seen = w.compare.Compare(desired, in.State, seen, w.earlierFleets)
	if again := needLinks(targets, in.Seen); len(again) > 0 {
		maps.Copy(seen, Observe(ctx, w.nodes, again, w.agent.timing))
		in.Seen = w.compare.Compare(desired, in.State, seen, w.earlierFleets)
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	in.Now = w.agent.clock.Now()
	for name, s := range in.Seen {
		if s.Config.Problem != "" {
			s.Config.Problem = w.agent.scrubber.Text(s.Config.Problem)
			in.Seen[name] = s
		}
	}
	outside := w.observeOutside(ctx, desired, in)
	w.observeNeeds(ctx, in, outside)
	in.SetOutside(outside)
	// What sealed patches held is known now; nothing of it may reach a log or the state.
	w.agent.hideOpened(w.compare.identities)
	w.explainFailures(ctx, in)
	w.noteCompared(desired, in)
	return nil
}

// noteCompared keeps when each machine was last compared with what it should run.
func (w *worker) noteCompared(desired Cluster, in *core.Input) {
	compared := make(map[string]time.Time, len(desired.Machines))
	for _, m := range desired.Machines {
		name := m.Metadata.Name
		if in.Seen[name].Config.Wanted != "" {
			compared[name] = in.Now
		} else if before, ok := w.compared[name]; ok {
			compared[name] = before
		}
	}
	w.compared = compared
}

// nodeNameIn is the Node that the agent runs on as far as it may be one of this cluster's.
func nodeNameIn(name, cluster string) string {
	of, node, told := strings.Cut(name, "/")
	switch {
	case !told:
		return name
	case of == cluster:
		return node
	}
	return ""
}
