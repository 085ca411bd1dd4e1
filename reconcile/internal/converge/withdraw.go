package converge

import (
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/reconcile/internal/upgrade"
	"ichor.maesh.dev/talos"
)

// Withdraw replaces Advance in observe mode. It ends the agent's own work, and plans only the calls
// that remove the cordons and Longhorn evictions that this work has left.
func Withdraw(d *steps.Decision) {
	for _, m := range d.In.Cluster.Machines {
		if seen, ok := d.In.Observed(m.Metadata.Name); ok && d.Excluded(m).None() && seen.Mode == talos.ModeConfigured {
			spendApproval(d, m)
		}
	}
	for _, flight := range core.Rollouts(d.Next) {
		if flight.Rollout != nil {
			endRollout(d.Next, flight.Rollout) // Talos reverts a tried config by itself.
		}
		setRollback(d.Next, flight.Machine(), nil)
	}
	upgrade.Suspend(d)
	d.Next.Joins, d.Next.GateWaits = nil, nil
	core.ReleaseLock(d.Next, core.LockJoins)
	d.PlanCalls(d.Signed)
	if !d.Etcd.ReadOnly() {
		d.PlanCalls(uncordonLeftovers(d))
		d.PlanCalls(steps.SyncEvictions(d))
	}
}
