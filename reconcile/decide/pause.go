package decide

import (
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// restartPausedDrains gives each drain a new timeout when the pause of its cluster or machine ends,
// because nothing evicted its pods meanwhile. The cluster must not be paused.
func restartPausedDrains(d *steps.Decision) {
	for name, cordon := range heldCordons(d.Next) {
		if cordon.why != "" || cordon.drain.Drained {
			continue
		}
		wasPaused := d.In.State.Standing == clusterstate.StandingPaused || d.In.Record(name).Standing == clusterstate.StandingPaused
		if wasPaused && !machinePaused(d, name) {
			cordon.drain.Since = d.In.Timestamp()
		}
	}
}
