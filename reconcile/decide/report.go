package decide

import (
	"slices"

	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// observedReasons are the cluster's reasons that describe its machines, and not Ichor's work.
var observedReasons = []string{"Ready", "MachinesNotReady", "Transitioning", "EtcdUnhealthy",
	conditionEtcdSplit, conditionEtcdNoSpace, conditionEtcdCorrupt, conditionEndpointDown}

// Report returns the state that a command which only reads shows, given the decision for the input.
// Nobody stores or carries out that decision. If it would advance any work, the result therefore has
// the stored work and its stored outcome, and only the observations are new.
func Report(in core.Input, decided core.Plan) *clusterstate.State {
	calls := len(decided.Actions) + len(decided.Jobs)
	if calls == 0 && core.SameState(workOf(in.State), workOf(decided.Next)) {
		return decided.Next
	}
	d := steps.NewDecision(&in)
	recordObservations(d)
	for name, memory := range d.Next.Machines {
		if reason.Status.Of(memory.Ready.Reason).Is(reason.FailsCommit) {
			d.Verdicts[name] = storedVerdict(memory.Ready)
		}
	}
	if !slices.Contains(observedReasons, in.State.Ready.Reason) {
		d.Cluster = storedVerdict(in.State.Ready)
	}
	writeStatus(d)
	d.Next.Upgrade = core.CloneState(in.State).Upgrade // writeStatus replaces its reason.
	return d.Next
}

func storedVerdict(c clusterstate.Condition) core.Verdict {
	return core.Verdict{Reason: c.Reason, Message: c.Message}
}

// workOf returns the records of a state that only a decision changes.
func workOf(s *clusterstate.State) *clusterstate.State {
	return &clusterstate.State{
		Lock: s.Lock, Joins: s.Joins, Flights: s.Flights, Upgrade: s.Upgrade,
		Trial: s.Trial, Cordons: s.Cordons, GateWaits: s.GateWaits, Operations: s.Operations, Rotation: s.Rotation, Manifests: s.Manifests,
	}
}
