package upgrade

import (
	"cmp"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
)

// These are the steps of a drained machine: install, reboot and verify.

func (n node) install() steps.Result {
	seen := n.seen()
	name, pulled := pull(n.Decision, change{n.Machine, render.Talos, cmp.Or(n.Pulled, n.Image)}, n.Failures)
	switch {
	case Failed(pulled):
		return n.stopForRetry(pulled.Verdict)
	case n.overdue(n.In.Timing.Return):
		return n.stopForRetry(core.Verdictf(reasonInstallFailed, "the install on %s did not start within %s; the agent's log has the cause", n.Machine, n.In.Timing.Return))
	case !pulled.None():
		return pulled
	case seen.Leads() && len(n.Etcd.Members) > 1 && !n.Forfeited:
		forfeit := n.call(core.ActForfeit, "moving etcd leadership away from %s", n.Machine)
		forfeit.Facts["leads"] = "yes"
		return sending(n.queued(), forfeit)
	}
	if n.Next.Machines[n.Machine].InstalledOn == seen.BootID {
		// A second install on one boot can destroy the boot entry of the running version.
		if !seen.NeedsLegacyUpgrade() && !n.In.Job(*n.call(core.ActAwaitInstaller, "")).Done {
			return working("waiting for the previous installer on %s", n.Machine)
		}
		if seen.NeedsLegacyUpgrade() && seen.Stage == "running" {
			n.Next.Machines[n.Machine].DefaultEntry = nil // That call reboots if it has any effect.
		}
		n.BootID = seen.BootID
		return n.enter(clusterstate.UpgradeInstalled)
	}
	if r := n.stageConfig(); !r.None() {
		return r
	}
	n.ReplacesDefault = seen.RunsDefaultEntry() == fact.No
	n.PreviousTitle = seen.RunningEntryTitle(n.Version)
	install := n.call(core.ActInstall, "installing Talos %s on %s", withDigest(n.Version, name), n.Machine)
	if seen.NeedsLegacyUpgrade() {
		install.Kind = core.ActLegacyUpgrade
		install.Why = diag.Newf("%s and rebooting it", install.Why)
	}
	install.Pulled = name
	return sending(n.queued(), withConfig(install, seen))
}

// reboot ends the boot on which an install was sent. From here on, a revert does not stop the machine.
func (n node) reboot() steps.Result {
	if boot := n.seen().BootID; boot != "" && boot != n.BootID {
		return n.enter(clusterstate.UpgradeReboot)
	}
	if n.Phase == clusterstate.UpgradeInstalling {
		// The installer outlives its stream, and the request may arrive until its deadline.
		install := core.Wait{Machine: n.Machine, Since: n.Since, Limit: core.InstallTimeout(n.In.Timing), Age: n.In.ElapsedAtLeast(n.Since)}
		expired := n.In.AwaitAged(install).Expired()
		if !expired || !n.In.Job(*n.call(core.ActAwaitInstaller, "")).Done {
			r := working("waiting for the installer on %s, whose result was lost", n.Machine)
			if _, responds := n.In.Observed(n.Machine); !responds && n.after(n.In.Timing.Patience) {
				r.Message = diag.Newf("%s%s", r.Message, diag.New("; it is unreachable").With(core.RemoveIfDown(n.In, n.Machine)))
			}
			r.Active = !expired || !n.after(core.InstallTimeout(n.In.Timing)+n.In.Timing.ComeBack)
			return r
		}
		n.setPhase(clusterstate.UpgradeInstalled)
	}
	if r := n.restageConfig(); !r.None() {
		return r
	}
	if r := n.prepareReboot(); !r.None() {
		return r
	}
	call := n.call(core.ActReboot, "rebooting %s", n.Machine)
	if rebootsBeforeInstall(n.Next, n.Machine) {
		call.Why = diag.Newf("%s before a second install", call.Why)
		call.Facts[FactBeforeInstall] = "yes"
	}
	return sending(n.queued(), call)
}

// rebootsBeforeInstall reports whether an upgrade's reboot only ends the boot of a failed install.
func rebootsBeforeInstall(s *clusterstate.State, name string) bool {
	n, memory := s.FlightOf(name).Node, s.Machines[name]
	switch {
	case n.Installs > 0:
		return false
	case memory.DefaultEntry != nil:
		return memory.DefaultEntry.Incomplete
	}
	return !n.Reinstall || memory.StagedDigest == "" // A reinstall records no entry, but its failure removes the config.
}

// arrived reports whether the machine runs the new installation.
func (n node) arrived() bool {
	seen := n.seen()
	if args := seen.HasKernelArgs(); n.AddsKernelArgs && args != fact.Unknown {
		return args == fact.Yes
	}
	if n.Reinstall { // Both systems look alike, so only the installer's result and the boot entries tell them apart.
		bypassed := n.booted() && seen.RunsDefaultEntry() == fact.No
		if !n.Confirmed || bypassed {
			return false
		}
	}
	return core.RunsInstaller(seen, render.Installer{Version: n.Version, Schematic: n.Schematic})
}

// booted reports whether the machine has reported what it runs since the upgrade's reboot.
func (n node) booted() bool {
	seen := n.seen()
	return seen.BootID != "" && seen.BootID != n.BootID && seen.TalosVersion != "" && seen.Installation.Known
}

// rolledBack reports whether the machine is seen to run its previous system after an install that
// may have succeeded.
func (n node) rolledBack() bool {
	installed := n.Installs > 0 && (!n.Reinstall || n.AddsKernelArgs)
	return n.booted() && !n.arrived() && (installed || core.BootEntryInDoubt(n.Next.Machines[n.Machine], n.seen()))
}

// bootResult is what a machine shows after the upgrade's reboot.
type bootResult int

const (
	notBack bootResult = iota
	inMaintenance
	newImage
	// previousImage follows an install that may have succeeded.
	previousImage
	// notInstalled follows a reboot that only ended an earlier install, or a reinstall whose result was lost.
	notInstalled
)

func (n node) bootResult() bootResult {
	switch {
	case n.seen().Mode == talos.ModeMaintenance:
		return inMaintenance
	case n.arrived():
		return newImage
	case n.rolledBack():
		return previousImage
	case n.booted():
		return notInstalled
	}
	return notBack
}

// verify waits for the machine and reads what it has booted.
func (n node) verify() steps.Result {
	step := n.disrupt(steps.StageReturn)
	returned := step.Stage > steps.StageReturn
	switch n.bootResult() {
	case inMaintenance:
		return n.stop(core.Verdictf(reasonNeedsApproval, "%s came back from its upgrade in maintenance mode", n.Machine).
			With(remedy.Do("check its console and boot media").Then(steps.Approve(n.Machine))))
	case newImage:
		if returned {
			return n.acceptBoot()
		}
	case previousImage:
		if core.Booting(n.In, n.Next, n.Machine) { // A stopped upgrade no longer explains its downtime.
			return waiting(diag.New(n.Machine + " is booting its previous installation"))
		}
		return n.stopRolledBack()
	case notInstalled:
		if n.Installs >= maxInstalls {
			return n.stopForRetry(core.Verdictf("UpgradeStopped", "the results of %d installs on %s were lost, and it cannot report which custom image it runs",
				n.Installs, n.Machine).With(remedy.Do("make sure that the agent runs on another machine")))
		}
		repairs := n.signed != nil && core.NeedsRepair(n.In, n.Next, n.Machine)
		if returned || repairs {
			return n.enter(clusterstate.UpgradeDrain)
		}
	}
	return n.awaitHealth(step)
}

// acceptBoot finishes a machine that is healthy with its new image, unless that has changed its platform or name.
func (n node) acceptBoot() steps.Result {
	why := deviation(n.Decision, n.Machine)
	if why == diag.None {
		return n.resumeAt(clusterstate.UpgradeUncordon)
	}
	if n.Failure == clusterstate.UpgradeStopped {
		n.Stopped = why
		return n.failure()
	}
	return n.stop(core.Verdict{Reason: "UpgradeStopped", Message: why})
}

// awaitHealth waits for a machine that is not Ready after its reboot, and stops the upgrade at the deadline.
func (n node) awaitHealth(step steps.Step) steps.Result {
	late := n.overdue(n.In.Timing.Return) && !step.NeedKubernetes
	switch {
	case n.configFailed():
		n.rollBackConfig()
		if r := n.yieldToRollback(); !r.None() {
			return r
		}
		return n.stop(core.Verdictf("UpgradeStopped", "%s is not Ready with its new image and config (%s), so %s", n.Machine, step.Wait, n.rollbackNote()).
			With(goBack(n.Machine).When("if it stays unhealthy")))
	case late && n.arrived():
		return n.stop(core.Verdictf("UpgradeStopped", "%s is not Ready %s after its upgrade (%s)", n.Machine, n.In.Timing.Return, step.Wait).
			With(goBack(n.Machine), n.correctConfig(), core.Inspect(n.In, n.Machine).When("to find out why it fails")))
	case late:
		return n.stopForRetry(core.Verdictf("UpgradeStopped", "%s is not Ready %s after its reboot was requested (%s)%s",
			n.Machine, n.In.Timing.Return, step.Wait, n.configNote()).With(core.CheckConsole(n.Machine, n.NodeUpgrade)))
	case steps.YieldsToReturn(n.Decision, n.Machine, n.In.Elapsed(n.Since)):
		return waiting(diag.Newf("%s; %s returns to its previous config meanwhile", step.Wait, n.NextReturn))
	case n.signed == nil && n.arrived() && n.awaitsNewerConfig() && !n.IsPaused(n.Machine):
		return waiting(diag.Newf("%s first gets the config in Git, which may repair it (%s)", n.Machine, step.Wait))
	}
	return stepResult(steps.Step{Progress: steps.Progress{Wait: diag.Newf("%s%s", step.Wait, steps.WaitNote(n.In, n.Machine, n.Since))}}, "waiting for "+n.Machine)
}
