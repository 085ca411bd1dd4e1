package converge

import (
	"cmp"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
)

// A machine needs minutes to recover after its previous config has returned, whether Ichor or Talos
// has brought that back. A config that is sent meanwhile cannot be judged, and looks like a repair.

// mustRecover reports whether a machine has its previous config again, and is not yet as healthy as it was with it.
func (f *roller) mustRecover(r *clusterstate.RolloutState) bool {
	returned := r.From != r.Digest && f.In.Seen[r.Machine].Config.Active == r.From
	return returned && r.WasReady && f.unrecovered(r.Machine) != ""
}

// unrecovered includes the paths, because the next config would not have to keep one that is still missing.
func (f *roller) unrecovered(name string) string {
	return cmp.Or(core.Unhealthy(f.In, f.Next, name), core.MissingPath(f.In, name))
}

// startRecovery leads to the end of the rollout on a machine that must recover.
func (f *roller) startRecovery(r *clusterstate.RolloutState) (done bool) {
	switch phaseOf(r) {
	case staging: // The machine has never run the config.
		return true
	case sendingTry, trying, confirming: // In the other phases, the time has run since the return.
		r.Since = f.In.Timestamp()
	}
	r.Phase = clusterstate.PhaseRecover
	r.Stopped = diag.None
	releaseLock(f.Next)
	return !f.awaitRecovery(r)
}

// awaitRecovery reports whether a machine still has time to become healthy with its previous config.
func (f *roller) awaitRecovery(r *clusterstate.RolloutState) (waits bool) {
	why := f.unrecovered(r.Machine)
	if why == "" || f.late(r) && !f.In.Stabilizing(r.Machine) {
		return false
	}
	f.verdicts[r.Machine] = core.Verdictf("RollingOut", "%s has its previous config again, and gets no other until it is healthy: %s", r.Machine, why)
	return true
}
