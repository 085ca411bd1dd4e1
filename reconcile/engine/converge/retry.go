package converge

import (
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// MayRetryConfig reports whether the rollout has stopped at a machine that is seen not to run the
// failed config. One that runs it, or may still reboot into it, needs a repair instead.
func MayRetryConfig(d *steps.Decision, name string) bool {
	flight := d.Next.FlightOf(name)
	r := flight.Rollout
	if r == nil || r.Stopped == diag.None {
		return false
	}
	if flight.Rollback != nil || flight.Intent != nil || rebootSent(r) {
		return false // The machine may still change.
	}
	seen, _ := d.In.Observed(name)
	return seen.Config.Wanted == r.Digest && seen.Config.Active != "" && seen.Config.Active != r.Digest
}

// RetryConfig ends every stop that MayRetryConfig accepts, because each one holds the whole rollout.
// The rollout then starts again with one machine, under its usual rules.
func RetryConfig(d *steps.Decision) {
	for _, flight := range core.Rollouts(d.Next) {
		if MayRetryConfig(d, flight.Machine()) {
			endRollout(d.Next, flight.Rollout)
		}
	}
}

// reportStop sets the status of a machine at which the rollout has stopped. The retry is not stored
// with the stop, because it depends on what the machine runs now.
func (f *roller) reportStop(r *clusterstate.RolloutState) {
	why := r.Stopped
	if MayRetryConfig(f.Decision, r.Machine) {
		why = why.With(core.Retry(r.Machine).When("if you have fixed a cause outside Git"))
	}
	f.verdicts[r.Machine] = core.Verdict{Reason: "RolloutStopped", Message: why}
}
