package ops

import (
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// A retry sends no call. It changes the record of the stopped work in the write that completes the
// operation, so it takes effect exactly once. That work then makes its attempt under the usual rules.

const stepRetry = "retry"

// awaitsDrainPermit reports whether a rollout or an upgrade has stopped at a machine's drain.
func awaitsDrainPermit(s *clusterstate.State, name string) bool {
	flight := s.FlightOf(name)
	if !core.DrainFailed(flight.Rollout) && !core.UpgradeDrainFailed(flight.Node) {
		return false
	}
	failed := s.Machines[name].FailedDrain
	return failed == nil || !failed.Permitted
}

// NothingToRetry returns why the state has no work on a machine that a retry could continue, or diag.None.
func NothingToRetry(s *clusterstate.State, name string) diag.Message {
	flight := s.FlightOf(name)
	if flight.Rollback != nil || flight.Rollout != nil && flight.Rollout.Stopped != diag.None {
		return diag.None
	}
	if op := steps.PausedDisruption(s, name); op != nil {
		return diag.Newf("%s waits for the paused operation %s", name, op.Name).With(core.Resume(op))
	}
	if awaitsDrainPermit(s, name) {
		return diag.None
	}
	if memory := s.Machines[name]; memory != nil && memory.FailedDrain != nil && memory.FailedDrain.Permitted {
		return diag.Newf("the drain of %s is already being repeated", name).With(core.SeeStatus)
	}
	return diag.Newf("%s has no failed drain and no config that was rolled back", name).With(core.SeeStatus)
}

// declineRetry adds what only an observation shows to nothingToRetry.
func declineRetry(s Situation) diag.Message {
	name := s.Spec.Node.MachineRef.Name
	if why := NothingToRetry(s.Next, name); why != diag.None {
		return why
	}
	if s.Next.FlightOf(name).Rollback != nil || awaitsDrainPermit(s.Next, name) || converge.MayRetryConfig(s.Decision, name) {
		return diag.None
	}
	return diag.Newf("%s is not seen to run its previous config, so the failed one cannot be tried again", name).With(core.SeeStatus)
}

// checkRetry lets the rollbacks finish first.
func checkRetry(s Situation) (refuse, wait diag.Message) {
	if core.RollingBack(s.Next) && !awaitsDrainPermit(s.Next, s.Spec.Node.MachineRef.Name) {
		return diag.None, diag.New("waiting until the failed config is rolled back")
	}
	return diag.None, diag.None
}

func nextRetry(s Situation) move {
	name := s.Spec.Node.MachineRef.Name
	failed := s.Next.Machines[name].FailedDrain
	switch {
	case converge.MayRetryConfig(s.Decision, name):
		converge.RetryConfig(s.Decision)
		return move{Step: stepRetry, Done: diag.Newf("the config that failed on %s gets one more attempt; the status shows its result", name)}
	case failed != nil:
		failed.Permitted = true
		return move{Step: stepRetry, Done: diag.Newf("the drain of %s gets one more attempt; the status shows its result", name)}
	}
	return move{Step: stepRetry, Done: diag.Newf("nothing is left to retry on %s", name)}
}
