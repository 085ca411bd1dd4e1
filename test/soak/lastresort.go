package soak

import (
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/statefile/clusterstate"
)

// repairTime lets machines boot, and the agent see them, before the next step of the last resort.
const repairTime = 5 * time.Minute

// lastResort is the fixed procedure of an operator whom the status does not help: repair the machines,
// cancel paused operations, and retry the upgrade. It changes no config and overrides no hold.
func (r *run) lastResort() {
	for _, step := range []func(*wantedCluster){r.repairMachines, r.cancelPaused, r.retryUpgrades} {
		for _, c := range r.fleet.clusters {
			step(c)
		}
		r.sleep(repairTime * r.pace())
	}
}

// repairMachines power-cycles each machine that is off or has a hung service.
func (r *run) repairMachines(c *wantedCluster) {
	r.locked(func() {
		for _, name := range c.names() {
			m := c.machines[name].m
			if m.Scrapped() || m.Powered && m.Hung == "" {
				continue
			}
			r.w.sayLocked("someone power-cycles %s/%s", c.c.Name, name)
			m.PowerCycle()
			m.TouchedAt = time.Now()
		}
	})
}

func (r *run) cancelPaused(c *wantedCluster) {
	state := r.stateOf(c.c)
	if state == nil {
		return
	}
	for _, op := range state.Operations {
		if op.Phase == clusterstate.OperationPaused {
			r.control(c, op, false, ": the last resort")
		}
	}
}

// retryUpgrades signs the upgrade of each machine at which one has stopped.
func (r *run) retryUpgrades(c *wantedCluster) {
	for _, f := range flightsOf(r.stateOf(c.c)) {
		if f.Node != nil && f.Node.Stopped != diag.None && c.machines[f.Node.Machine] != nil {
			r.signUpgrade(c, f.Node.Machine, "")
		}
	}
}
