package soak

import (
	"context"
	"net/netip"
	"strings"
	"time"

	"ichor.maesh.dev/reconcile"

	"ichor.maesh.dev/statefile/contract"

	"ichor.maesh.dev/reconcile/plan"

	"ichor.maesh.dev/schema"

	"ichor.maesh.dev/statefile"
)

const (
	// applyEvery is how soon 'ichor apply' runs again without a new commit.
	applyEvery = 10 * time.Minute
	// applyTimeout is how long a run may keep a newer commit waiting.
	applyTimeout = 20 * time.Minute
)

// planAndApply does what 'ichor apply --yes' does: it plans each cluster, and runs under those plans.
func (w *World) planAndApply(ctx context.Context, p *process, progress func(reconcile.ClusterReport)) (reconcile.Report, bool, error) {
	run := reconcile.Run{Commit: w.git.Tip(), Progress: progress, Contracts: map[string]*contract.Contract{}}
	plans, calm := map[string]*printedPlan{}, map[string]bool{}
	w.mu.Lock()
	faults := w.faultCount()
	for _, c := range w.clusters {
		calm[c.Name] = w.undisturbed(c)
	}
	w.mu.Unlock()
	for _, c := range w.clusters {
		report, err := w.planApply(ctx, c, run.Commit)
		if err != nil {
			return reconcile.Report{}, false, err
		}
		var text strings.Builder
		var terms contract.Terms
		if _ = report.WriteText(&text); len(report.Clusters) > 0 {
			terms = report.Clusters[0].Terms
		}
		run.Clusters, run.Contracts[c.Name] = append(run.Clusters, c.Name), contract.New(terms)
		plans[c.Name] = &printedPlan{text: text.String(), boots: map[string][]string{}}
	}
	w.mu.Lock()
	p.plans = plans
	w.mu.Unlock()
	report, err := p.agent.ApplyRun(ctx, run)
	w.mu.Lock()
	defer w.mu.Unlock()
	stopped := false
	for _, c := range w.clusters {
		refused := run.Contracts[c.Name].Refused()
		if len(refused) == 0 {
			continue
		}
		stopped = true
		w.sayLocked("the contract of %s stops %s before %v; its plan was:\n%s", p.id, c.Name, refused, plans[c.Name].text)
		w.monitor.reports.checked["run that its contract stopped"]++
		if calm[c.Name] && w.faultCount() == faults && w.git.Tip() == run.Commit && w.stateOf(c.Name).Revision.Refused == nil {
			w.monitor.violate(ruleSecondRun, "the contract stopped a run without faults before %v", refused)
		}
	}
	return report, stopped, err
}

// planApply returns the plan that precedes a run of a commit.
func (w *World) planApply(ctx context.Context, c *cluster, commit string) (*plan.Report, error) {
	return w.planRun(ctx, c, reconcile.Run{Commit: commit})
}

func (w *World) planRun(ctx context.Context, c *cluster, run reconcile.Run) (*plan.Report, error) {
	commit := run.Commit
	load := func(commit string) (*schema.Fleet, []schema.Problem) {
		revision, err := w.git.At(commit)
		if err != nil {
			return nil, nil
		}
		return schema.Load(revision.Tree, []string{"."})
	}
	var change plan.Change
	change.Proposed, change.Problems = load(commit)
	w.mu.Lock()
	state := w.stateOf(c.Name)
	w.mu.Unlock()
	if state != nil {
		change.Base, _ = load(state.Revision.Applied)
	}
	look := w.planAccess(c)
	look.Foreground = &plan.Foreground{Patience: w.scaled(agentTiming().ComeBack)}
	look.Submissions = func(ctx context.Context, name string) (plan.Submissions, error) {
		found := plan.Submissions{Signers: w.keys.Signers, Only: run.Operations}
		if run.OperationsFrom != "" {
			found.Git, _ = load(run.OperationsFrom)
		}
		if beat, _ := statefile.ReadHeartbeat(ctx, w.currentStore().store, 0, name); beat.Stop != nil && beat.Stop.Commit == commit {
			found.Refused = beat.Stop.Refused
		}
		return found, nil
	}
	return plan.Of(ctx, change, plan.Options{Now: time.Now(), Identities: w.keys.Identities, Cluster: c.Name, Look: look,
		TrustedNetworks: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}})
}

// runApply is one run of 'ichor apply' on all clusters.
func (w *World) runApply(ctx context.Context, p *process) {
	commit := w.git.Tip()
	idle := &idleWatch{w: w, p: p}
	report, stopped, err := w.planAndApply(ctx, p, func(reconcile.ClusterReport) {
		idle.check()
		if time.Since(p.started) > w.scaled(applyTimeout) && w.git.Tip() != commit {
			p.terminate("because its commit is superseded")
		}
	})
	if p.isDead() {
		return
	}
	w.say("%s ends: %v", p.id, err)
	w.mu.Lock()
	defer w.mu.Unlock()
	if err == nil && !stopped && len(report.Clusters) > 0 {
		p.host.applied = commit
		w.monitor.reports.applyEnded(p)
	}
}

// awaitCommit waits after a complete run of 'ichor apply' until the next one is due.
func (r *run) awaitCommit(h *host) {
	for ends := time.Now().Add(applyEvery); time.Now().Before(ends) && h.applied == r.w.git.Tip(); {
		select {
		case <-r.stopping:
			return
		case <-time.After(5 * time.Second):
		}
	}
	h.applied = ""
}
