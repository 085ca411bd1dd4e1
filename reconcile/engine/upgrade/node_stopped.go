package upgrade

import (
	"cmp"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// stop ends the rollout at this machine.
func (n node) stop(v core.Verdict) steps.Result {
	n.Failure = clusterstate.UpgradeFailure(v.Reason)
	n.Stopped = v.Message
	n.Since = n.In.Timestamp()
	return n.failure()
}

func (n node) stopForRetry(v core.Verdict) steps.Result {
	return n.stop(v.With(remedy.Revert, remedy.Correct, core.Upgrade(n.Machine).As("retry")))
}

func (n node) stopRolledBack() steps.Result {
	memory := n.Next.Machines[n.Machine]
	if n.seen().RunsDefaultEntry() != fact.Yes {
		memory.DefaultEntry = cmp.Or(memory.DefaultEntry, entryOf(n.NodeUpgrade))
	}
	if n.SettingsFrom != "" { // The machine has worked with these on the image that it runs, so their revert is a return.
		memory.PreviousSettings = n.SettingsFrom
	}
	doubt := ""
	if !n.Confirmed {
		doubt = "; no result of the install was seen, so it may never have started"
	}
	return n.stopForRetry(core.Verdictf(reasonRolledBack, "%s booted its previous installation (Talos %s) instead of %s%s",
		n.Machine, n.seen().TalosVersion, withDigest(n.Image, n.Pulled), doubt))
}

// goBack is the remedy for a machine that runs a broken installation.
func goBack(machine string) remedy.Remedy {
	return remedy.Revert.Then(remedy.Run("ichor node upgrade %s --allow-downgrade", machine))
}

// giveUp ends a stopped upgrade whose target has changed. The machine may run the failed image.
func (n node) giveUp() steps.Result {
	mayRunImage := n.phase() == bootFailed || n.phase() == bootedMaintenance
	if memory := n.Next.Machines[n.Machine]; memory.Upgrade != nil && mayRunImage {
		memory.Upgrade = &clusterstate.UpgradeRequest{From: n.Image}
	}
	n.recordFailedEntry()
	return n.end()
}

// watchStopped waits for the machine to reach its target, or for the target to change.
func (n node) watchStopped() steps.Result {
	switch {
	case n.Next.FlightOf(n.Machine).Rollback != nil: // The decision sees the previous commit for this machine.
		return n.failure()
	case n.signed != nil:
		return n.failure()
	case n.phase() == secondDrainFailed:
		return n.watchDrain()
	case n.retargeted():
		return n.giveUp()
	case n.configCorrected():
		return n.end()
	case n.configFailed():
		n.rollBackConfig()
	case n.arrived():
		if n.disrupt(steps.StageReturn).Stage == steps.StageReturn {
			return n.failure()
		}
		return n.acceptBoot()
	case n.phase() == bootFailed && n.rolledBack():
		return n.stopRolledBack()
	case n.reinstallUnneeded():
		return n.end()
	case n.phase() == drainFailed:
		return n.watchDrain()
	}
	return n.stayStopped()
}

// stayStopped uncordons a machine that is healthy on its previous installation.
func (n node) stayStopped() steps.Result {
	mayStillReboot := n.Phase == clusterstate.UpgradeReboot && n.seen().BootID == n.BootID
	if n.healthy() && !mayStillReboot {
		steps.ReleaseCordon(n.Next, n.Machine, n.Evacuation)
		n.Evacuation = nil
	}
	return n.failure()
}

func (n node) resumeAt(step clusterstate.UpgradePhase) steps.Result {
	n.Failure = ""
	n.Stopped = diag.None
	return n.enter(step)
}

func (n node) healthy() bool { return core.Unhealthy(n.In, n.Next, n.Machine) == "" }

// configCorrected reports whether Git has replaced the config that could not be staged.
func (n node) configCorrected() bool {
	if n.Config == "" || n.Installs > 0 {
		return false
	}
	wanted := n.seen().Config.Wanted
	return wanted != "" && wanted != n.Config
}

// reinstallUnneeded reports whether a signed reinstall has failed on a machine that matches Git.
func (n node) reinstallUnneeded() bool {
	return n.Reinstall && n.healthy() && n.Next.Machines[n.Machine].Upgrade == nil
}
