package reconcile

import (
	"context"
	"slices"
	"sync"

	"ichor.maesh.dev/kube/drain"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/contract"
)

// Run describes a foreground run.
type Run struct {
	// Commit must be the source's newest.
	Commit   string
	Clusters []string
	// Progress gets a cluster's report after each pass, from one goroutine per cluster.
	Progress func(ClusterReport)
	// Contracts limit the clusters, by name, to their confirmed plans. After the first call that its
	// contract refuses, a cluster starts nothing new, and finishes what is in flight.
	Contracts map[string]*contract.Contract
	// Operations, if set, end the run as soon as those with these digests need no more passes and
	// no machine is being changed. Such a run starts no other change.
	Operations []string
	// OperationsFrom, if set, is the commit that supplies the operation files, and nothing else.
	// Commit must then be the applied commit, on which the clusters stay. Neither need be the newest.
	OperationsFrom string
}

// ApplyRun reconciles the run's clusters at its commit, until each has an outcome or waits for a
// person or a window. It does not poll the source again.
//
// If ctx ends first, ApplyRun waits for the calls in flight, and returns the last report with an error.
func (a *Agent) ApplyRun(ctx context.Context, run Run) (Report, error) {
	a.runner = statefile.RunnerApply
	end, err := a.beginSingle(ctx)
	if err != nil {
		return Report{}, err
	}
	if err := a.selectCommits(run); err != nil {
		end(false)
		return Report{}, err
	}
	a.mu.Lock()
	for name, w := range a.workers {
		w.contract = run.Contracts[name]
		w.onlyOperations = len(run.Operations) > 0
		if !slices.Contains(run.Clusters, name) {
			delete(a.workers, name)
		}
	}
	a.mu.Unlock()
	var group sync.WaitGroup
	working := &workingClusters{}
	for _, w := range a.current() {
		working.names = append(working.names, w.name)
	}
	for _, w := range a.current() {
		group.Go(func() { w.apply(ctx, working, run) })
	}
	group.Wait()
	report := a.Report()
	end(ctx.Err() == nil)
	return report, ctx.Err()
}

// workingClusters are the clusters of a foreground run that have not come to rest.
type workingClusters struct {
	mu    sync.Mutex
	names []string
}

func (c *workingClusters) list() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.names)
}

// remove reports whether the cluster was the last one.
func (c *workingClusters) remove(name string) (last bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.names = slices.DeleteFunc(c.names, func(other string) bool { return other == name })
	return len(c.names) == 0
}

// apply makes passes until the cluster's wait has reached its limit, and its backups have ended. It keeps observing while
// other clusters are working, because its status counts as live for as long as the lease is held.
func (w *worker) apply(ctx context.Context, working *workingClusters, run Run) {
	defer w.close()
	a := w.agent
	finish := sync.OnceFunc(func() {
		if working.remove(w.name) {
			a.wakeAll()
		}
	})
	timer := status.NewRestTimer(a.timing)
	backups := backgroundBackups{worker: w}
	defer backups.stop()
	for {
		others := working.list() // The pass sees the final state of any cluster that is not among these.
		pause := w.once(ctx)
		backups.advance(ctx)
		if ctx.Err() != nil {
			return
		}
		report := a.reportOf(w)
		w.reports.publishRefusals(run.Commit)
		timer.NoteProgress(w.decided)
		timer.Enter(w.restOf(report, run), a.clock.Now())
		report.GivesUpAt = timer.GivesUpAt()
		if end, bounded := ctx.Deadline(); bounded && end.Before(report.GivesUpAt) {
			report.GivesUpAt = end
		}
		run.Progress(report)
		if !timer.Expired() || backups.running() || w.promotion.awaitsOneOf(others, w.decided.Next) {
			w.sleep(ctx, min(pause, a.timing.Busy))
			continue
		}
		finish()
		if len(working.list()) == 0 {
			return
		}
		w.sleep(ctx, pause)
	}
}

// restOf returns what the run waits for in this cluster.
func (w *worker) restOf(report ClusterReport, run Run) status.Rest {
	limits := status.LimitsOf(w.timing, w.decided.Waits)
	if refused := w.contract.Refused(); len(refused) > 0 {
		return restAfterRefusal(report, refused, limits)
	}
	if w.revision.pinOutdated() {
		return status.Rest{}
	}
	if report.Blocked {
		return status.RestOfBlocked(report.Ready.Reason, limits)
	}
	if len(run.Operations) > 0 && status.OperationsAtRest(report.State, run.Operations) {
		return status.Rest{}
	}
	waits := w.decided.Waits
	waits.Preparing = waits.Preparing || w.calls.awaitsJobs()
	return status.RestOf(report.Status(w.clock.Now()), report.State, waits, limits)
}

// restAfterRefusal ends a run whose contract has refused a call, once the work in flight has ended.
func restAfterRefusal(report ClusterReport, refused []contract.Disruption, limits status.Limits) status.Rest {
	s := report.State
	if s == nil || report.Blocked && report.Ready.Reason != "NotDone" {
		return status.RestOfBlocked(report.Ready.Reason, limits)
	}
	if permittedWorkRuns(s, refused) {
		return limits.ForOwnWork()
	}
	if len(Unfinished(s)) > 0 {
		return limits.ForCleanup()
	}
	return limits.ForPerson() // The next passes withdraw the refused work, and start any rollback.
}

// permittedWorkRuns reports whether a call, an operation or the change of a machine is under way
// that the contract has not refused.
func permittedWorkRuns(s *clusterstate.State, refused []contract.Disruption) bool {
	if len(s.Intents()) > 0 {
		return true
	}
	if op := core.LockOwner(s); op != nil {
		isRefused := slices.ContainsFunc(refused, func(d contract.Disruption) bool { return d.Operation == op.Digest })
		return op.Phase == clusterstate.OperationRunning && !isRefused
	}
	return slices.ContainsFunc(s.Flights, func(f clusterstate.Flight) bool {
		if slices.ContainsFunc(refused, func(d contract.Disruption) bool { return d.Machine == f.Machine() }) {
			return false
		}
		upgrades := f.Node != nil || f.Component != nil
		if upgrades && core.Stopped(f).None() {
			return activity.Upgrade.HasLock(s) // Without the lock, it waits for a window or a repair.
		}
		return core.Advances(f.Rollout)
	})
}

// Unfinished describes what stays on the machines if nothing continues from a state.
func Unfinished(s *clusterstate.State) (lines []string) {
	cordon := func(machine string, e *clusterstate.Evacuation) {
		if drain.CordonPending(e) {
			lines = append(lines, machine+" may be cordoned until the work continues")
		}
	}
	for _, f := range s.Flights {
		if r := f.Rollout; r != nil {
			if cordon(r.Machine, r.Evacuation); core.Trying(s, r.Machine) {
				lines = append(lines, r.Machine+" is trying a config, which Talos rolls back within minutes")
			}
		}
		if f.Node != nil {
			cordon(f.Node.Machine, f.Node.Evacuation)
		}
	}
	for _, op := range s.Operations {
		cordon(op.Target, op.Evacuation)
	}
	for _, left := range s.Cordons {
		cordon(left.Machine, &left.Evacuation)
	}
	return lines
}
