package converge

import (
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// yieldsToAlarm reports whether the rollout of a held change ends, to start again after the alarm. A reboot is
// awaited, and a stop is kept unless it would hold the repair. A try is awaited until it reverts, because the
// repair would otherwise take the same untested config to a second machine.
func yieldsToAlarm(d *steps.Decision, r *clusterstate.RolloutState) bool {
	if !admit.HeldByAlarm(d, r.Machine) {
		return false
	}
	if phaseOf(r).stopped() {
		return admit.EtcdChangePending(d)
	}
	return phaseOf(r) != returning && !tries(r, d.In.Seen[r.Machine].Config)
}
