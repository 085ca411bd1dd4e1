package verdicts

import (
	"slices"

	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

// observedReasons are the cluster's reasons that describe its machines, and not Ichor's work.
var observedReasons = []string{"Ready", "MachinesNotReady", "Transitioning", "EtcdUnhealthy",
	conditionEtcdSplit, conditionEtcdNoSpace, conditionEtcdCorrupt, conditionEndpointDown}

// KeepStored takes the verdicts on Ichor's work from the state, for a decision that advances none.
func KeepStored(d *steps.Decision) {
	for name, memory := range d.Next.Machines {
		if reason.Status.Of(readout.Of(memory.Ready).Reason).Is(reason.FailsCommit) {
			d.Verdicts[name] = storedVerdict(readout.Of(memory.Ready))
		}
	}
	if !slices.Contains(observedReasons, readout.Of(d.In.State.Ready).Reason) {
		d.Cluster = storedVerdict(readout.Of(d.In.State.Ready))
	}
}

func storedVerdict(c clusterstate.Condition) core.Verdict {
	return core.Verdict{Reason: c.Reason, Message: c.Message}
}
