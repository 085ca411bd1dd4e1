package converge

import (
	"ichor.maesh.dev/internal/problem/diag"
	"ichor.maesh.dev/reconcile/internal/engine/core"
	"ichor.maesh.dev/reconcile/internal/engine/steps"
	"ichor.maesh.dev/reconcile/internal/engine/trial"
	"ichor.maesh.dev/statefile"
)

// A newer config may still have what failed, and a paused machine cannot test it. Only a revert
// therefore ends that machine's failure.

// returnsTo reports whether Git declares the config with a digest, which a machine had before its change.
func returnsTo(d *steps.Decision, name, previous string) bool {
	seen := d.In.Seen[name]
	return previous != "" && seen.Config.Wanted == previous || seen.Reverted || trial.Reverts(d, name)
}

// configIsSuspect reports whether a rollout has stopped at a config that its machine has not been seen to work
// with, and that Git has not reverted. During a rollback, the rollback's record keeps the failure instead.
func (f *roller) configIsSuspect(r *statefile.RolloutState) bool {
	if !phaseOf(r).stopped() || rollsBack(f.Next, r.Machine) {
		return false
	}
	works := f.In.Seen[r.Machine].Config.Active == r.Digest && core.Unhealthy(f.In, f.Next, r.Machine) == ""
	return !works && !returnsTo(f.Decision, r.Machine, r.From)
}

// pausedFailure is the status of a paused machine whose config has failed. superseded is set if Git has a newer one.
func pausedFailure(d *steps.Decision, name string, superseded bool, failure diag.Message) core.Verdict {
	if superseded {
		failure = diag.Newf("an earlier config failed on %s, so that machine must test the newer one", name).With(core.Unpause)
	}
	return d.WhilePaused(name, core.Verdict{Reason: "RolloutStopped", Message: failure})
}
