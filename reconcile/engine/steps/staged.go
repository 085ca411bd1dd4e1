package steps

import (
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
)

// StagedConfigWait explains why other work waits for a machine that would boot another config than it runs.
func StagedConfigWait(s *clusterstate.State, name string) diag.Message {
	cause := diag.Newf("a config is staged or being tried on %s", name)
	r := s.FlightOf(name).Rollout
	if core.DrainFailed(r) {
		withDrain := core.Reboot(name)
		withDrain.Awaits = "you have let its pods be evicted"
		return diag.Newf("%s: %s", cause, r.Cause).With(withDrain, SkipDrainRemedy(core.Reboot(name)))
	}
	if r != nil && r.Stopped != diag.None {
		// A plain reboot may fail as the rollout did, so the remedies of the stop apply.
		return diag.Newf("%s: %s", cause, r.Stopped)
	}
	return cause.With(remedy.Run("ichor node reboot %s", name).When("if it is staged"))
}
