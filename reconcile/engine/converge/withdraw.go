package converge

import (
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/upgrade"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// Withdraw replaces Advance in observe mode. It suspends the agent's own work, and plans only the
// calls that remove the cordons and Longhorn evictions that this work has left.
func Withdraw(d *steps.Decision) {
	for _, m := range d.In.Cluster.Machines {
		if seen, ok := d.In.Observed(m.Metadata.Name); ok && d.Excluded(m).None() && seen.Mode == talos.ModeConfigured {
			spendApproval(d, m)
		}
	}
	for _, flight := range core.Rollouts(d.Next) {
		if flight.Rollout != nil {
			suspendRollout(d, flight)
		}
	}
	core.ReleaseLock(d.Next, core.LockRollout)
	upgrade.Suspend(d)
	d.Next.Joins = nil
	d.Next.GateWaits = nil
	core.ReleaseLock(d.Next, core.LockJoins)
	d.PlanCalls(d.Signed)
	if !d.Etcd.ReadOnly() {
		d.PlanCalls(uncordonLeftovers(d))
		d.PlanCalls(steps.SyncEvictions(d))
		d.PlanCalls(retryUncordon(d))
	}
}

// suspendRollout keeps the record of a change that was sent, until the machine is healthy with it or
// no longer needs it. Without the record, a failure would spread when the mode ends.
func suspendRollout(d *steps.Decision, flight clusterstate.Flight) {
	r := flight.Rollout
	if !needsRecord(d, r) {
		endRollout(d.Next, r)
		return
	}
	steps.ReleaseCordon(d.Next, r.Machine, r.Evacuation)
	r.Evacuation, r.Epoch = nil, 0 // An unconfirmed try reverts, which is not the change's fault.
}

func needsRecord(d *steps.Decision, r *clusterstate.RolloutState) bool {
	if m := d.In.Cluster.Machine(r.Machine); m == nil || !d.Excluded(m).None() {
		return false
	}
	switch phaseOf(r) {
	case staging, draining:
		return false // The machine does not run the change.
	case awaitingDrain:
		return core.DrainFailed(r) // The status keeps reporting it.
	}
	view := d.In.Seen[r.Machine].Config
	if view.Wanted == "" || core.Unhealthy(d.In, d.Next, r.Machine) != "" {
		return true
	}
	survived := view.Active == r.Digest && !tries(r, view)
	reverted := view.Wanted != r.Digest && view.Active != r.Digest
	return !survived && !reverted
}
