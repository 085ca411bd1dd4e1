package upgrade

import (
	"strings"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
)

// finalAttempt is in the message with which an earlier release has given up. That stop stays, because
// installing a newer Ichor must reboot nothing.
const finalAttempt = "(attempt 3 of 3)"

// watchDrain repeats a drain that has failed before the install.
func (n node) watchDrain() steps.Result {
	if n.drainSettingsChanged() {
		return n.end()
	}
	if r := n.awaitDrainRetry(); !r.None() {
		return r
	}
	if len(core.Upgrades(n.Next)) > 1 {
		return n.stayStopped()
	}
	return n.retryDrain()
}

// watchSecondDrain repeats a drain that has failed between the install and its reboot.
func (n node) watchSecondDrain() steps.Result {
	n.releaseCordon()
	rebooted := n.seen().BootID != "" && n.seen().BootID != n.BootID
	if !rebooted && !n.drainSettingsChanged() {
		if r := n.awaitDrainRetry(); !r.None() {
			return r
		}
	}
	n.Evacuation = nil
	return n.resumeAt(core.UpgradeInstalled)
}

// awaitDrainRetry returns the zero Result once the drain may be repeated.
func (n node) awaitDrainRetry() steps.Result {
	if strings.Contains(n.Stopped, finalAttempt) {
		return n.stayStopped()
	}
	retry, why := steps.AwaitDrainRetry(n.In, steps.FailedDrain{
		Machine: n.Machine, Cause: n.Diagnose(), Failures: n.Failures, At: n.Since, Age: n.In.Elapsed(n.Since),
	})
	if retry == steps.RetryDue {
		return steps.Result{}
	}
	r := n.stayStopped()
	r.Message = why
	if retry == steps.RetryRefused { // Only the stored cause has the remedies already.
		r.Verdict = n.drainVerdict(why)
	}
	return r
}

func (n node) drainSettingsChanged() bool { return n.DrainSettings != steps.DrainSettings(n.In) }

// retryDrain starts over under the usual preconditions, and keeps the count of failures.
func (n node) retryDrain() steps.Result {
	n.end()
	n.Evacuation = nil
	r := start(n.Decision)
	switch wave := core.Upgrades(n.Next); {
	case len(wave) > 0 && wave[0].Node != nil:
		wave[0].Node.Failures = n.Failures
	case len(wave) == 0 && n.Next.Upgrade != nil:
		setNode(n.Next, n.Machine, n.NodeUpgrade)
		return n.awaitPreconditions(r)
	}
	return r
}

// awaitPreconditions keeps the stop while a retry cannot start, and adds the result that says why.
func (n node) awaitPreconditions(r steps.Result) steps.Result {
	if r.None() {
		r.Verdict = core.Verdictf(reasonDrainFailed, "%s; a dry run passes now, so the drain is repeated when the upgrade may continue", n.Diagnose())
		return r
	}
	r.Verdict = core.Verdictf(reasonDrainFailed, "a dry run of the failed drain of %s passes now; %s", n.Machine, r.Message)
	return r
}
