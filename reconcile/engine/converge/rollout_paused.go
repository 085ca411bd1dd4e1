package converge

import (
	"cmp"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/statefile/clusterstate"
)

// A newer config may still have what failed, and a paused machine cannot test it. Only a revert
// therefore ends that machine's failure.

// returnsTo reports whether Git declares the config with a digest, which a machine had before its change.
func returnsTo(d *steps.Decision, name, previous string) bool {
	seen := d.In.Seen[name]
	return previous != "" && seen.Config.Wanted == previous || seen.Reverted || trial.Reverts(d, name)
}

// configIsSuspect reports whether a machine has received a config that it has not been seen to work with, and
// that Git has not reverted. During a rollback, the rollback's record keeps the failure instead.
func (f *roller) configIsSuspect(r *clusterstate.RolloutState) bool {
	if rollsBack(f.Next, r.Machine) || returnsTo(f.Decision, r.Machine, r.From) {
		return false
	}
	runsIt := f.In.Seen[r.Machine].Config.Active == r.Digest
	switch phaseOf(r) {
	case stoppedAtConfig, stoppedAtReboot, recovering:
		return !runsIt || core.Unhealthy(f.In, f.Next, r.Machine) != ""
	case sendingTry, confirming, settling, returning:
		return !runsIt || !f.isBack(r)
	case trying:
		failedEarlier := !runsIt && r.Cause != diag.None // A try also ends if nobody confirms it.
		return failedEarlier || !f.isBack(r)
	}
	return false
}

// watchPaused gives a paused machine the usual time to become healthy with its config, and then stops the rollout.
func (f *roller) watchPaused(r *clusterstate.RolloutState) core.Verdict {
	name, seen := r.Machine, f.In.Seen[r.Machine]
	if !phaseOf(r).stopped() {
		limit := f.In.Timing.ComeBack
		if phaseOf(r) == returning {
			limit = f.In.Timing.Return
		}
		if !f.await(r, limit).Expired() || f.In.Stabilizing(name) {
			return core.Verdictf("RollingOut", "%s is paused; the others wait until it is healthy with its new config", name)
		}
		cause := cmp.Or(diag.New(core.Unhealthy(f.In, f.Next, name)), r.Cause, diag.New("it no longer runs that config"))
		if phaseOf(r) != returning || !bootedConfig(r, seen) || !startRollback(f.Next, r, cause) {
			r.Stopped = diag.Newf("%s has not been healthy with its new config (%s); the rollout is stopped", name, cause).With(stoppedRemedies...)
			releaseLock(f.Next)
		}
	}
	superseded := seen.Config.Wanted != "" && seen.Config.Wanted != r.Digest
	return pausedFailure(f.Decision, name, superseded, r.Stopped)
}

// pausedFailure is the status of a paused machine whose config has failed. superseded is set if Git has a newer one.
func pausedFailure(d *steps.Decision, name string, superseded bool, failure diag.Message) core.Verdict {
	if superseded {
		failure = diag.Newf("an earlier config failed on %s, so that machine must test the newer one", name).With(core.Unpause)
	}
	return d.WhilePaused(name, core.Verdict{Reason: "RolloutStopped", Message: failure})
}
