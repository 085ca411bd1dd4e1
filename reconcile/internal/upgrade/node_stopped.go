package upgrade

import (
	"cmp"
	"fmt"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/statefile"
)

// stop ends the rollout at this machine.
func (n node) stop(v core.Verdict) steps.Result {
	n.Reason, n.Stopped, n.Since = v.Reason, v.Message, n.In.Timestamp()
	return steps.Result{Verdict: v}
}

func (n node) stopForRetry(v core.Verdict) steps.Result {
	v.Message += fmt.Sprintf("; revert or correct the commit, or retry with 'ichor node upgrade %s'", n.Machine)
	return n.stop(v)
}

func (n node) stopRolledBack() steps.Result {
	memory := n.Next.Machines[n.Machine]
	memory.DefaultEntry = cmp.Or(memory.DefaultEntry, entryOf(n.NodeUpgrade))
	cause := "detach any boot media"
	if !n.Confirmed {
		cause = "no result of the install was seen, so it may never have started; otherwise " + cause
	}
	return n.stop(core.Verdictf(reasonRolledBack, "%s booted its previous installation (Talos %s) instead of %s; %s; "+
		"even if you revert the commit, %s", n.Machine, n.seen().TalosVersion, withDigest(n.Image, n.Pulled), cause, bootEntryHint(n.In, n.Machine)))
}

// goBack is the remedy for a machine that runs a broken installation.
func goBack(machine string) string {
	return fmt.Sprintf("repair it, or revert the commit and run 'ichor node upgrade %s --allow-downgrade'", machine)
}

// giveUp ends a stopped upgrade whose target has changed. The machine may run the failed image.
func (n node) giveUp() steps.Result {
	if memory := n.Next.Machines[n.Machine]; memory.Upgrade != nil && n.Phase == core.UpgradeReboot && n.Reason != reasonRolledBack && n.Reason != reasonInstallFailed {
		memory.Upgrade = &statefile.UpgradeRequest{From: n.Image}
	}
	return n.end()
}

// watchStopped waits for the machine to reach its target or for the target to change. It uncordons
// a machine that is healthy on its previous installation.
func (n node) watchStopped() steps.Result {
	stopped := steps.Result{Verdict: core.Verdict{Reason: n.Reason, Message: n.Stopped}}
	healthy := core.Unhealthy(n.In, n.Next, n.Machine) == ""
	switch {
	case n.signed != nil:
		return stopped
	case awaitsSecondDrain(n.NodeUpgrade):
		booted := n.seen().BootID != "" && n.seen().BootID != n.BootID
		if n.releaseCordon(); booted || n.Failures < maxFailures && n.after(n.In.Timing.ComeBack) || n.DrainSettings != steps.DrainSettings(n.In) {
			n.Reason, n.Stopped, n.Evacuation = "", "", nil
			return n.enter(core.UpgradeInstalled)
		}
	case n.retargeted():
		return n.giveUp()
	case n.Config != "" && n.Installs == 0 && n.seen().Config.Wanted != "" && n.seen().Config.Wanted != n.Config:
		return n.end() // Git has corrected the config that could not be staged.
	case n.configFailed():
		n.rollBackConfig()
	case n.arrived():
		if n.disrupt(steps.StageReturn).Stage == steps.StageReturn {
			return stopped
		}
		n.Reason, n.Stopped = "", ""
		return n.enter(core.UpgradeUncordon)
	case n.Reason == "UpgradeStopped" && n.Phase == core.UpgradeReboot && n.rolledBack():
		return n.stopRolledBack()
	case healthy && n.Reinstall && n.Next.Machines[n.Machine].Upgrade == nil:
		return n.end() // A signed reinstall failed, and the machine matches Git.
	case n.Phase == core.UpgradeDrain && n.DrainSettings != steps.DrainSettings(n.In):
		return n.end()
	case n.Phase == core.UpgradeDrain && n.Failures < maxFailures && n.after(n.In.Timing.ComeBack) && len(core.Upgrades(n.Next)) == 1:
		return n.retryDrain()
	}
	// A reboot that has not happened may still happen.
	if pending := n.Phase == core.UpgradeReboot && n.seen().BootID == n.BootID; healthy && !pending {
		steps.ReleaseCordon(n.Next, n.Machine, n.Evacuation)
		n.Evacuation = nil
	}
	return stopped
}

// awaitsSecondDrain reports whether a machine could not be drained again after its install. It boots
// that install next even after a revert, so its record must stay.
func awaitsSecondDrain(n *statefile.NodeUpgrade) bool {
	return n.Phase == core.UpgradeInstalled && n.Reason == "DrainFailed"
}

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
		r = steps.Result{Verdict: core.Verdict{Reason: n.Reason, Message: n.Stopped}}
	}
	return r
}
