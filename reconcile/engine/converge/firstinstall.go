package converge

import (
	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// factInstalls marks a first config that runs an unattended install, which ends with a reboot.
const factInstalls = "installs"

// TrackInstall notices that a machine has booted from its disk. Talos shows a persistent config in
// the boot that received one, and none after it has loaded that from the disk.
func TrackInstall(memory *clusterstate.MachineState, seen core.Seen) {
	view := seen.Config
	if !installEnded(seen) {
		return
	}
	if view.Persistent != memory.ConfigDigest || view.Forecast {
		memory.Installs = false
		memory.InstallSequence = false
	}
	if seen.EphemeralMounted == fact.Yes { // The install sequence reboots before it mounts that.
		memory.InstallSequence = false
	}
	runsFirstConfig := memory.ConfigSentTo != "" && memory.LastReconciled.IsZero() && view.Active == memory.ConfigDigest
	if runsFirstConfig && view.Persistent == "" && memory.PersistentDigest == memory.ConfigDigest {
		memory.PersistentDigest = "" // It may have been adopted just before its install.
	}
}

// trackWipe forgets an install that has left nothing on the disk, so that a disk image can follow it.
func trackWipe(memory *clusterstate.MachineState, seen core.Seen) {
	laterBoot := seen.Mode == talos.ModeMaintenance && seen.Fingerprint != memory.ConfigSentTo
	if laterBoot && seen.Preinstalled == fact.No {
		memory.Installs = false
		memory.InstallSequence = false
	}
}

// installUnproved reports whether Ichor began an install on a machine, and has not seen it boot.
func installUnproved(memory *clusterstate.MachineState) bool {
	return memory.Installs || memory.InstallSequence
}

// installEnded requires the machine's word. Its install status is read only after its config.
func installEnded(seen core.Seen) bool {
	return seen.Config.Active != "" && !seen.Unattended.Unread && !seen.Installing()
}

// followInstall returns the verdict for a machine that has its first config and is installing.
func followInstall(d *steps.Decision, name string, seen core.Seen) core.Verdict {
	memory := d.Next.Machines[name]
	failure := seen.Unattended.Error
	if !seen.Unattended.Pending && seen.BootID != "" {
		failure = d.In.Job(awaitInstall(name, memory)).Output
	}
	recordInstallFailure(d.In, memory, failure)
	if reported, failed := installFailure(memory); failed && seen.Unattended.Pending {
		return core.Verdictf("InstallFailed", "%s is retrying its install (%s)", name, reported).
			With(remedy.Edit("correct Git").
				Then(remedy.Do("power-cycle the machine, which returns it to maintenance mode")).
				Then(steps.Approve(name)).
				When("to change its config"))
	}
	return core.Verdictf("Configuring", "%s is installing Talos", name)
}

// reportStalledInstall describes an install that will not finish. Talos takes the partitions of a
// failed attempt for an installation, and stops retrying.
func reportStalledInstall(d *steps.Decision, name string) core.Verdict {
	cause, failed := installFailure(d.Next.Machines[name])
	if !failed {
		cause = diag.New("Talos reports no error")
	}
	return core.Verdictf("InstallFailed", "%s has ended its install (%s), but has not booted from its disk", name, cause).
		With(remedy.Do("correct the image or the disk").
			Then(remedy.Run("talosctl -n %s -e %s reset --graceful=false --reboot --wipe-mode system-disk",
				core.Host(d.In.Endpoint(name)), core.Host(d.In.Endpoint(name))).As("wipe the disk")).
			Then(steps.Approve(name)))
}

// refuseInterruptedInstall refuses a disk that Talos would take for an installation, although it may
// not boot. In maintenance mode, the API can neither reset a machine nor wipe its system disk.
func refuseInterruptedInstall(in *core.Input, name string, memory *clusterstate.MachineState) core.Verdict {
	recordInstallFailure(in, memory, in.LastJobResult(awaitInstall(name, memory)).Output)
	return core.Verdictf("InstallFailed", "%s%s is in maintenance mode with the partitions of an install that was never seen to boot, "+
		"and Talos would not install again", installFailureNote(name, memory), name).
		With(remedy.Do("wipe its system disk: select the Reset entry in the ISO's boot menu, " +
			"or boot once with the kernel argument talos.experimental.wipe=system").Then(steps.Approve(name)))
}

// awaitInstall is the job that follows the install of the last observed boot. Talos 1.13 and
// earlier report a failure only in an event, seconds before they reboot.
func awaitInstall(name string, memory *clusterstate.MachineState) core.Action {
	return core.Action{Kind: core.ActAwaitFirstInstall, Machine: name, UUID: memory.UUID, Boot: memory.BootID}
}

// installNote describes the install of a machine that is back in maintenance mode, as the start of a
// message. It returns diag.None if the machine ran before.
func installNote(name string, memory *clusterstate.MachineState) diag.Message {
	if note := installFailureNote(name, memory); note != diag.None {
		return note
	}
	if awaitsFirstBoot(memory) {
		return diag.New(name + " has not booted an installed system since it received its config, so the install may have failed; ")
	}
	return diag.None
}

// installFailureNote returns the installer's error as the start of a message, or diag.None.
func installFailureNote(name string, memory *clusterstate.MachineState) diag.Message {
	if reported, failed := installFailure(memory); failed {
		return diag.Newf("%s could not install Talos (%s); ", name, reported)
	}
	return diag.None
}
