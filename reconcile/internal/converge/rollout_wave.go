package converge

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// beginWave changes the first machine of the queue, and the workers that may go with it. Their
// flights are created with their intents.
func (f *roller) beginWave(queue []*schema.TalosMachine) (calls []core.Action) {
	kind := func(m *schema.TalosMachine) core.ActionKind {
		return kindOf(f.states[m.Metadata.Name], f.In.Seen[m.Metadata.Name])
	}
	change := map[core.ActionKind]steps.Change{core.ActTry: steps.LiveChange, core.ActStage: steps.RebootChange}[kind(queue[0])]
	wave := steps.NextWave(f.Decision, change, queue, func(m *schema.TalosMachine) bool { return kind(m) == kind(queue[0]) && f.mayNotRoll(m) == "" })
	for _, m := range wave {
		calls = appendCall(calls, f.change(m.Metadata.Name))
	}
	return calls
}

func appendCall(calls []core.Action, call *core.Action) []core.Action {
	if call == nil {
		return calls
	}
	return append(calls, *call)
}

// resumeWave gives each flight without a pending call its turn. Retries wait for the others.
func (f *roller) resumeWave() (calls []core.Action) {
	var retry *statefile.RolloutState
	for _, flight := range core.Rollouts(f.Next) {
		switch {
		case flight.Rollout == nil || flight.Intent != nil:
		case retries(flight):
			retry = cmp.Or(retry, flight.Rollout)
		default:
			calls = appendCall(calls, f.resume(flight.Rollout))
		}
	}
	if retry != nil && !needsLock(f.Next) {
		calls = appendCall(calls, f.retryAlone(retry))
	}
	return calls
}

func retries(f statefile.Flight) bool {
	return f.Rollback == nil && f.Rollout != nil && f.Rollout.Stopped == "" && !core.Advances(f.Rollout)
}

// retryAlone continues with one retry of a wave that has finished, and returns the other retries to
// the queue. If a machine has stopped or rolls back, it returns them all.
func (f *roller) retryAlone(r *statefile.RolloutState) *core.Action {
	wave := core.Rollouts(f.Next)
	failed := slices.ContainsFunc(wave, func(mate statefile.Flight) bool { return !retries(mate) })
	for _, mate := range wave {
		if retries(mate) && (failed || mate.Rollout != r) {
			endRollout(f.Next, mate.Rollout)
		}
	}
	if failed {
		return nil
	}
	return f.resume(r)
}

// mateFailed reports whether a machine that is still draining must back out. A repair continues.
func (f *roller) mateFailed(r *statefile.RolloutState) bool {
	return !rollsBack(f.Next, r.Machine) && steps.MateFailed(core.Rollouts(f.Next), r.Machine)
}
