package soak

import (
	"fmt"
	"time"
)

// inWaves lets a cluster change that many workers at once.
func (c *wantedCluster) inWaves(workers int) {
	if c.c.parallel = workers; workers > 1 {
		c.rollout = fmt.Sprintf("parallelWorkers: %d, maxUnavailableWorkers: %[1]d", workers)
	}
}

// zoneOf returns a machine's zone, or "" if it has none.
func (c *cluster) zoneOf(name string) string { return c.zones[name] }

// startWave commits a change and waits for a wave of it, so that the next events hit one.
func (r *run) startWave() bool {
	changes := []func() bool{r.pushLive, r.pushReboot, r.pushUpgrade}
	if !changes[r.lot.IntN(len(changes))]() {
		return false
	}
	inFlight := func() bool {
		state := r.stateOf(r.fleet.clusters[0].c)
		return state != nil && len(state.Flights) > 0
	}
	if r.until(30*time.Minute, func() bool { return inFlight() || r.told() }) && inFlight() {
		r.w.befell("event during a wave")
	}
	return true
}
