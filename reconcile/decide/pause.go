package decide

import (
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// restartPausedDrains gives each drain a new timeout when the pause of its cluster or machine ends,
// because nothing evicted its pods meanwhile. The cluster must not be paused.
func restartPausedDrains(d *steps.Decision) {
	for name, cordon := range steps.HeldCordons(d.Next) {
		if cordon.Why != "" || cordon.Drain.Drained {
			continue
		}
		wasPaused := d.In.State.Standing == clusterstate.StandingPaused || d.In.Record(name).Standing == clusterstate.StandingPaused
		if wasPaused && !steps.MachinePaused(d, name) {
			cordon.Drain.Since = d.In.Timestamp()
		}
	}
}
