package decide

import (
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/verdicts"
	"ichor.maesh.dev/statefile/clusterstate"
)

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
	verdicts.KeepStored(d)
	verdicts.Write(d)
	d.Next.Upgrade = core.CloneState(in.State).Upgrade // verdicts.Write replaces its reason.
	return d.Next
}

// workOf returns the records of a state that only a decision changes.
func workOf(s *clusterstate.State) *clusterstate.State {
	return &clusterstate.State{
		Lock: s.Lock, Joins: s.Joins, Flights: s.Flights, Upgrade: s.Upgrade,
		Trial: s.Trial, Cordons: s.Cordons, GateWaits: s.GateWaits, Operations: s.Operations, Rotation: s.Rotation, Manifests: s.Manifests,
	}
}
