package converge

import (
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// reportFailedDrain sets the status of a machine whose drain must not be repeated yet, and reports whether it did.
func (f *roller) reportFailedDrain(r *clusterstate.RolloutState) bool {
	name := r.Machine
	if !core.DrainFailed(r) || !f.stillNeedsDrain(r) {
		return false
	}
	why := steps.AwaitDrainRetry(f.Decision, name, core.Reboot(name))
	if why == diag.None {
		return false
	}
	f.verdicts[name] = core.Verdictf(core.ReasonDrainFailed, "%s was not rebooted: %s", name, why)
	return true
}

// stillNeedsDrain reports whether the rollout is still to reboot the machine for the same config.
func (f *roller) stillNeedsDrain(r *clusterstate.RolloutState) bool {
	if f.In.Cluster.Object.Spec.Rollout.RebootPolicy() == schema.RebootsManual && !rollsBack(f.Next, r.Machine) {
		return false
	}
	switch f.stateOf(r.Machine) {
	case configUnknown:
		return true
	case configStaged, configChange: // givesUpStaged may have removed the config.
		return f.In.Seen[r.Machine].Config.Wanted == r.Digest
	}
	return false
}

// givesUpStaged reports whether a machine that waits for another drain must not keep its staged config,
// because a window has closed or a freeze has begun.
func (f *roller) givesUpStaged(r *clusterstate.RolloutState) bool {
	if phaseOf(r) != awaitingDrain || rollsBack(f.Next, r.Machine) {
		return false
	}
	_, calendar := admit.CalendarWait(f.Decision, r.Machine)
	return calendar != diag.None
}
