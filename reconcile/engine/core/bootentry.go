package core

import (
	"golang.org/x/mod/semver"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/render"
)

// A machine has two boot entries. If it does not run the default one, a reboot starts a system that may
// be broken. Most installers keep the default entry, so they would overwrite the only one that works.
//
// systemd-boot shows both entries. Where they cannot be read, as on GRUB, the machine's record holds
// the doubt that a failed install or a return to the previous system has left.

// ConditionBootEntryUnknown marks a machine whose running system may not be its default boot entry.
const ConditionBootEntryUnknown = "BootEntryUnknown"

// BootEntryInDoubt reports whether the running system may not be the default entry. It is false
// between an install that has not failed and its reboot, which is meant to start the other entry.
func BootEntryInDoubt(memory *clusterstate.MachineState, seen Seen) bool {
	if seen.BootID == "" || AwaitsInstalledSystem(memory, seen) {
		return false
	}
	// The boot menu's list predates an install on this boot, so it cannot show that the default is missing.
	listOutdated := seen.BootID == memory.InstalledOn && memory.DefaultEntry != nil && seen.DefaultEntryMissing()
	if read := seen.RunsDefaultEntry(); read != fact.Unknown && !listOutdated {
		return read == fact.No
	}
	return memory.DefaultEntry != nil && !RunsEntry(seen, memory.DefaultEntry)
}

// AwaitsInstalledSystem reports whether an install was sent on the running boot, and has not failed.
func AwaitsInstalledSystem(memory *clusterstate.MachineState, seen Seen) bool {
	failed := memory.DefaultEntry != nil && memory.DefaultEntry.Incomplete
	return seen.BootID == memory.InstalledOn && !failed
}

// RunsEntry reports whether the machine is known to run the entry.
func RunsEntry(seen Seen, entry *clusterstate.BootEntry) bool {
	return RunsInstaller(seen, render.Installer{Version: entry.Version, Schematic: entry.Schematic})
}

// InstallerFindsRunningEntry reports whether the installer of a Talos version keeps the entry that
// systemd-boot has started, rather than the default one.
func InstallerFindsRunningEntry(version string) bool {
	return semver.Compare(version, "v1.14.0-rc.2") >= 0
}

// DefaultEntryReplaceable reports whether such an installer may replace the default entry. After a kexec,
// it takes the default for the running entry. The running system must work, because only that one remains.
func DefaultEntryReplaceable(memory *clusterstate.MachineState, seen Seen) bool {
	if seen.RunsDefaultEntry() != fact.No || seen.BootEntries.Kexec {
		return false
	}
	return seen.BootID != memory.InstalledOn && RunsReady(seen)
}

// InstallKeepsRunning reports whether an install of the image in Git leaves the running system on the disk.
func InstallKeepsRunning(memory *clusterstate.MachineState, seen Seen) bool {
	if !BootEntryInDoubt(memory, seen) {
		return true
	}
	return DefaultEntryReplaceable(memory, seen) && InstallerFindsRunningEntry(seen.Config.Installer.Version)
}
