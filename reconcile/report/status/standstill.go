package status

import (
	"slices"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

// endsInKubernetes are the reasons that a person ends outside of Git. Ichor cannot tell whether that is on its way.
var endsInKubernetes = []string{"WaitingForCNI", "KubeProxyNeeded", core.WorkloadsUnchecked}

// StandstillOf returns what keeps the work of a decision from continuing, or nil if it may continue at any time.
func StandstillOf(plan core.Plan, timing core.Timing) *clusterstate.Standstill {
	s, waits := plan.Next, plan.Waits
	if plan.Busy || len(plan.Actions) > 0 || slices.Contains(endsInKubernetes, readout.Of(s.Ready).Reason) {
		return nil
	}
	if readout.Of(s.Ready).Status && !anyNotInEffect(s) {
		return nil
	}
	if RestOf(StatusOf(s, nil), s, waits, LimitsOf(timing, waits)).For != core.Person {
		return nil
	}
	if waits.ForUpstream && waits.NotBefore.IsZero() {
		return nil // The other cluster may succeed at any moment.
	}
	return &clusterstate.Standstill{Commit: s.Revision.Applied, Reason: readout.Of(s.Ready).Reason, Until: waits.NotBefore.UTC()}
}

func anyNotInEffect(s *clusterstate.State) bool {
	for _, m := range s.Machines {
		if slices.ContainsFunc(readout.All(m.Conditions), func(c clusterstate.Condition) bool { return slices.Contains(core.NotInEffect, c.Type) }) {
			return true
		}
	}
	return false
}

// addStandstill ignores one that was published for an earlier state.
func (c *ClusterStatus) addStandstill(s *clusterstate.Standstill) {
	if s != nil && s.Commit == c.Revision.Applied && s.Reason == c.Reason {
		c.standstill = s
	}
}
