package upgrade

import (
	"ichor.maesh.dev/internal/problem/diag"
	"ichor.maesh.dev/reconcile/internal/engine/core"
	"ichor.maesh.dev/reconcile/internal/engine/steps"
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
	if why := steps.AwaitDrainRetry(n.Decision, n.Machine, core.Upgrade(n.Machine)); why != diag.None {
		n.SetStopped(why)
		return n.stayStopped()
	}
	if n.phase() == secondDrainFailed {
		return n.resumeInstalled()
	}
	return n.end()
}

func (n node) resumeInstalled() steps.Result {
	n.Evacuation = nil
	return n.resumeAt(core.UpgradeInstalled)
}
