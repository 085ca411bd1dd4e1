package reconcile

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/report/redact"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
)

// problem is why a pass cannot reconcile a cluster. It appears in the log and the status, and in
// the state if that can be written.
type problem struct {
	Reason string
	Err    error
}

func (p *problem) Error() string { return p.Err.Error() }
func (p *problem) Unwrap() error { return p.Err }

func trouble(reason string, format string, args ...any) error {
	return &problem{Reason: reason, Err: fmt.Errorf(format, args...)}
}

// errCachedState means that there is work to do, which needs a fresh read of the state.
var errCachedState = errors.New("the state must be read first")

// pass observes the cluster, decides and acts. It returns the delay until the next pass. State reads
// cost money, so a recently idle cluster uses the cached state, and repeats the pass with a fresh
// one if it finds work.
func (w *worker) pass(ctx context.Context) (time.Duration, error) {
	wait, err := w.passWith(ctx, w.idle && w.writer.readRecently())
	if errors.Is(err, errCachedState) {
		wait, err = w.passWith(ctx, false)
	}
	if err != nil { // Back off: the next pass may fail too.
		return w.timing.Busy, err
	}
	return wait, nil
}

// passWith makes a pass with the stored or the cached state. With the latter it returns
// errCachedState instead of acting.
func (w *worker) passWith(ctx context.Context, cached bool) (time.Duration, error) {
	w.idle = false
	from, err := w.read(ctx, cached)
	if err != nil {
		return 0, err
	}
	plan, in, err := w.plan(ctx, from, from.state)
	if err == nil && w.revision.outdatedBy(from.state, plan.Next) {
		plan, in, err = w.plan(ctx, from, plan.Next)
	}
	if err != nil {
		return 0, err
	}
	w.complete(from.state, plan, in)
	idle := core.Idle(plan, from.state)
	if cached && !idle {
		return 0, errCachedState
	}
	if err := w.store(ctx, from.state, plan, &in, idle); err != nil {
		return 0, err
	}
	acted, err := w.call(ctx, plan, in)
	if err != nil || acted {
		return 0, err
	}
	w.idle = idle && !plan.Busy
	return w.waitForEvidence(plan), nil
}

// plan validates the commits against the evidence in latest, observes the cluster, and decides.
func (w *worker) plan(ctx context.Context, from passStart, latest *clusterstate.State) (core.Plan, core.Input, error) {
	desired, next, err := w.validate(ctx, from, latest)
	if err != nil {
		return core.Plan{}, core.Input{}, err
	}
	operations := w.operations.gather(ctx, desired, from.state, w.revision.operationsAt(from.head), from.gitProblem)
	in, err := w.observe(ctx, desired, from.state, next, operations)
	if err != nil {
		return core.Plan{}, core.Input{}, err
	}
	plan, err := w.decide(ctx, from.state, &in)
	return plan, in, err
}

// complete adds to the decided state what no decision knows, and prepares it for storing.
func (w *worker) complete(state *clusterstate.State, plan core.Plan, in core.Input) {
	w.revision.reportForcePush(state, plan.Next)
	w.markStalls(state, plan, in)
	redact.Messages(plan.Next, w.scrubber) // The stored messages, with which these are compared, are redacted.
	w.revision.skipWrite(state, plan)
}

// markStalls records in the plan's next state which waits have outlasted their limit.
func (w *worker) markStalls(state *clusterstate.State, plan core.Plan, in core.Input) {
	plan.Waits.Preparing = plan.Waits.Preparing || w.calls.awaitsJobs()
	w.stalls.Mark(state, plan, status.LimitsOf(w.timing, plan.Waits), in.Now)
}

// store writes the decided state, and tells the parts that it stands.
func (w *worker) store(ctx context.Context, state *clusterstate.State, plan core.Plan, in *core.Input, idle bool) error {
	if err := w.writer.store(ctx, state, plan); err != nil {
		return err
	}
	if !idle && len(plan.Actions) == 0 {
		// Start new waits now, not a polling interval later. One that precedes a call starts after it.
		w.known.Update(plan.Next, w.clocks.Now())
	}
	w.reports.logChanges(plan, func() string { return w.history.revertText(ctx, plan.Next) })
	w.decided = plan
	w.revision.noteStored(plan.Next)
	w.promotion.noteStored()
	w.machines.noteStored()
	details := status.DetailsOf(in, plan.Waits)
	details.Workloads = status.FailingWorkloads(in, plan.Next.Trial, w.scrubber.Text)
	details.Standstill = status.StandstillOf(plan, w.timing)
	details.LacksBackup = details.LacksBackup && w.agent.config.Backups != nil // Otherwise the agent would refuse one.
	details.Revision = w.revision.unstoredDetails()
	w.backups.addLabels(details)
	w.reports.noteObserved(in, details)
	return nil
}

// call starts the work of a stored plan. It reports whether the next pass should follow at once.
func (w *worker) call(ctx context.Context, plan core.Plan, in core.Input) (acted bool, err error) {
	if err := w.calls.startJobs(ctx, plan, in); err != nil {
		return false, err
	}
	w.operations.noteStored(plan)
	w.backups.tend(ctx, in.Cluster, plan, in)
	if settled, err := w.operations.begin(ctx, plan); err != nil || settled {
		return settled, err
	}
	if err := w.restores.permit(plan.Restore); err != nil {
		return false, trouble("NotDone", "%w", err)
	}
	w.restores.step(ctx, in.Cluster, plan.Restore, in)
	return w.calls.act(ctx, in.Cluster, plan, in)
}

// waitForEvidence returns the delay before the machines are observed again, after a pass without a call.
func (w *worker) waitForEvidence(plan core.Plan) time.Duration {
	if plan.Busy {
		return w.timing.Busy
	}
	interval := w.timing.Steady
	if plan.Held {
		interval = min(interval, w.timing.Held)
	}
	return plan.Waits.Sooner(interval)
}
