package upgrade

import (
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// stopDrain stops the upgrade at a drain that has failed. An operation pauses instead of waiting for a retry.
func (n node) stopDrain(why diag.Message) steps.Result {
	steps.RecordFailedDrain(n.Decision, n.Machine, n.Evacuation, why)
	if n.signed != nil {
		why = why.With(steps.FailedDrainRemedies(n.In, n.Machine, core.SignAgain(*n.signed)))
	} else {
		why = steps.DescribeFailedDrain(n.Decision, n.Machine, core.Upgrade(n.Machine))
	}
	return n.stop(core.Verdict{Reason: core.ReasonDrainFailed, Message: why})
}

// watchDrain continues the upgrade once its drain may be repeated. Before the install, it starts
// over, so that every precondition is checked again.
func (n node) watchDrain() steps.Result {
	if n.phase() == secondDrainFailed {
		n.releaseCordon()
		if boot := n.seen().BootID; boot != "" && boot != n.BootID {
			return n.resumeInstalled()
		}
	}
	if why := steps.AwaitDrainRetry(n.Decision, n.Machine, n.undrainedExit()); why != diag.None {
		n.Stopped = why
		return n.stayStopped()
	}
	if n.phase() == secondDrainFailed {
		return n.resumeInstalled()
	}
	return n.end()
}

// undrainedExit returns the operation that can pass the failed drain. A signed upgrade would wait for a config
// that is staged without the image, and that config waits for the same drain.
func (n node) undrainedExit() remedy.Remedy {
	if steps.HasStaged(n.seen()) && !StagedForInstall(n.Decision, n.Machine) {
		return core.Reboot(n.Machine)
	}
	return core.Upgrade(n.Machine)
}

func (n node) resumeInstalled() steps.Result {
	n.Evacuation = nil
	return n.resumeAt(clusterstate.UpgradeInstalled)
}
