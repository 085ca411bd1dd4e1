package upgrade

import (
	"cmp"
	"fmt"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// readLostInstall returns an install's intent with the outcome that the node's log shows, or what it
// waits for. It precedes the reboot, which erases that log. If the log proves nothing, the intent is
// unchanged, and the next boot shows what was installed.
func (n node) readLostInstall(intent clusterstate.Intent) (_ clusterstate.Intent, wait string) {
	limit := core.InstallTimeout(n.In.Timing)
	wait = fmt.Sprintf("waiting for the installer on %s, whose result was lost", n.Machine)
	switch boot := n.seen().BootID; {
	case boot == "" && steps.AwaitQuiet(n.Decision, intent, limit).Running():
		return intent, wait
	case boot != intent.BootID:
		return intent, ""
	}
	job := n.call(core.ActSettleInstall, "")
	job.Nonce = intent.Nonce
	job.Pulled = cmp.Or(n.Pulled, n.Image)
	switch result := n.In.Job(*job); {
	case !result.Done && steps.AwaitQuiet(n.Decision, intent, limit+n.In.Timing.ComeBack).Running():
		return intent, wait
	case !result.Done, result.Output == "":
	case result.Output == core.InstallNeverStarted:
		if core.Repeats(n.Next, n.Machine, core.ActInstall, intent.BootID) {
			n.stopForRetry(core.Verdictf(reasonInstallFailed, "two installs on %s never started (%s)", n.Machine,
				cmp.Or(intent.Message, diag.New("Ichor stopped before it recorded a response"))))
		}
		return steps.NeverStarted(n.Decision, intent), ""
	case result.Output == core.InstallerExited(0):
		intent.Outcome = clusterstate.OutcomeOK
	default:
		intent.Outcome = clusterstate.OutcomeFailed
		intent.FailedEarly = false
		intent.Message = diag.New(result.Output + ", and its output was lost")
	}
	return intent, ""
}
