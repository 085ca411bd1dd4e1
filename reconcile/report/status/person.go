package status

import (
	"slices"

	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

// NeedsWatching reports whether a cluster can advance at any moment, so that it is polled often.
// That is not so while it is Ready, or while only a person or the delay of a retry can help.
func NeedsWatching(plan core.Plan) bool {
	s, waits := plan.Next, plan.Waits
	if readout.Of(s.Ready).Status {
		return false
	}
	if waits.Preparing || waits.Runs(core.ForStep) || quietPeriodRuns(s) {
		return true
	}
	if needsPerson(readout.Of(s.Ready).Reason) {
		return false
	}
	inBackground := slices.ContainsFunc(plan.Jobs, func(job core.Action) bool { return !core.Polled(job) })
	return inBackground || !onlyPersonHelps(s, waits)
}

// onlyPersonHelps reports whether something waits for a person, and nothing else can advance.
func onlyPersonHelps(s *clusterstate.State, waits core.Waits) bool {
	if waits.Any(core.Time) {
		return false
	}
	var needsAction, needsRepair bool
	for name, m := range s.Machines {
		ready := readout.Of(m.Ready)
		why := reason.Status.Of(ready.Reason)
		switch {
		case ready.Status, !isMember(m.Removed, ready.Reason):
		case why.Is(reason.NeedsOperator):
			needsAction = true
			needsRepair = needsRepair || !isHealthy(s, name)
		case why.Is(reason.OutOfSync) && isHealthy(s, name): // It only awaits its admission.
		default:
			return false // It is starting, or has a fault that may pass.
		}
	}
	if waits.Any(core.Recovery) {
		return needsRepair // No machine recovers by itself.
	}
	return needsAction || waits.Any(core.Person)
}

func needsPerson(why string) bool { return reason.Status.Of(why).Is(reason.NeedsOperator) }

// quietPeriodRuns reports whether a machine is ready, and has yet to stay so for long enough.
func quietPeriodRuns(s *clusterstate.State) bool {
	for _, m := range s.Machines {
		if m.Unhealthy != nil && !m.Unhealthy.QuietSince.IsZero() {
			return true
		}
	}
	return false
}
