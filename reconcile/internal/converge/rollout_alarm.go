package converge

import (
	"ichor.maesh.dev/reconcile/internal/admit"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/statefile"
)

// yieldsToAlarm reports whether the rollout of a held change ends, to start again after the alarm. A tried
// config reverts by itself. A reboot is awaited, and a stop is kept unless it would hold the repair.
func yieldsToAlarm(d *steps.Decision, r *statefile.RolloutState) bool {
	if !admit.HeldByAlarm(d, r.Machine) {
		return false
	}
	if phaseOf(r).stopped() {
		return admit.EtcdChangePending(d)
	}
	return phaseOf(r) != returning
}
