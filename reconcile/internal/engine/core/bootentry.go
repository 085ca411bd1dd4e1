package core

import (
	"fmt"

	"ichor.maesh.dev/internal/problem/diag"
	"ichor.maesh.dev/internal/problem/remedy"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// The installer keeps the default boot entry, overwrites the other and makes that the default. If a
// machine runs the other entry, a reboot starts a system that may be broken, and an install
// overwrites the only one that works.
//
// systemd-boot shows both entries. Where they cannot be read, as on GRUB, the machine's record holds
// the doubt that a failed install or a return to the previous system has left.

// ConditionBootEntryUnknown marks a machine whose running system may not be its default boot entry.
const ConditionBootEntryUnknown = "BootEntryUnknown"

// BootEntryInDoubt reports whether the running system may not be the default entry. It is false
// between an install that has not failed and its reboot, which is meant to start the other entry.
func BootEntryInDoubt(memory *statefile.MachineState, seen Seen) bool {
	if seen.BootID == "" || AwaitsInstalledSystem(memory, seen) {
		return false
	}
	if read := seen.RunsDefaultEntry(); read != talos.Unknown {
		return read == talos.No
	}
	return memory.DefaultEntry != nil && !RunsEntry(seen, memory.DefaultEntry)
}

// AwaitsInstalledSystem reports whether an install was sent on the running boot, and has not failed.
func AwaitsInstalledSystem(memory *statefile.MachineState, seen Seen) bool {
	failed := memory.DefaultEntry != nil && memory.DefaultEntry.Incomplete
	return seen.BootID == memory.InstalledOn && !failed
}

// RunsEntry reports whether the machine is known to run the entry.
func RunsEntry(seen Seen, entry *statefile.BootEntry) bool {
	return RunsInstaller(seen, talos.Installer{Version: entry.Version, Schematic: entry.Schematic})
}

// BootEntryDoubt describes a doubt and how it ends, or returns diag.None. It does not name the machine.
func BootEntryDoubt(in *Input, name string, memory *statefile.MachineState, seen Seen) diag.Message {
	if !BootEntryInDoubt(memory, seen) {
		return diag.None
	}
	if entries := seen.BootEntries; seen.RunsDefaultEntry() == talos.No {
		doubt := diag.Newf("the default boot entry is %s and not the running %s, so a reboot may start a broken system", entries.Default, entries.Booted).
			With(remedy.Do("reboot %s at its console, select %s in the boot menu, and press d", name, describeEntry(seen)))
		if !RunsReady(seen) {
			doubt = doubt.With(remedy.Do("select the other entry there, and press d unless it is the default").When("if the running system is the broken one"))
		}
		if entry := memory.DefaultEntry; entry == nil || *entry == (statefile.BootEntry{}) { // No install of Ichor has failed.
			doubt = doubt.With(Reboot(name).When("to start the default entry anyway"))
		}
		return doubt
	}
	cause := "the machine returned to its previous system, and its next reboot may start the other one"
	if memory.DefaultEntry.Incomplete {
		cause = "an install failed, and the machine's next reboot may start the half-installed system"
	}
	doubt := diag.New(cause)
	// The other remedies install the image in Git.
	if entry, declared := memory.DefaultEntry, seen.Config.Installer; entry.Version == declared.Version && entry.Schematic == declared.Schematic {
		doubt = doubt.With(remedy.Revert.As("revert the commit that introduced %s", declared.Image))
	}
	return doubt.With(unreadEntryRemedies(in, name, seen)...)
}

// unreadEntryRemedies has the operator read the boot menu, and then state the result with a signed install.
func unreadEntryRemedies(in *Input, name string, seen Seen) []remedy.Remedy {
	check := remedy.Do("detach any boot media").
		Then(remedy.Do("reboot %s at its console, note which entry the boot menu preselects, and start %s", name, describeEntry(seen)))
	install := remedy.Run("ichor node upgrade %s --boot-entry-checked", name)
	// 'talosctl rollback' is a swap only on GRUB. On systemd-boot, it can move the default away from the running entry.
	correct := remedy.Do("select it there again, and press d")
	if seen.Installation.SDBoot == talos.No {
		correct = remedy.Run("talosctl -n %s rollback", Host(in.Endpoint(name)))
	}
	return []remedy.Remedy{
		check.Then(install.As("if that was preselected, install again")),
		correct.Then(install).When("if the menu preselected the other system"),
	}
}

// describeEntry names the running system as the boot menu does. The menu adds the file if two entries have one version.
func describeEntry(seen Seen) string {
	if seen.RunsDefaultEntry() == talos.Unknown {
		return "Talos " + seen.TalosVersion
	}
	return fmt.Sprintf("Talos %s (%s)", seen.TalosVersion, seen.BootEntries.Booted)
}

// CheckConsole is the remedy for a machine that does not respond after its upgrade's reboot.
func CheckConsole(name string) remedy.Remedy {
	return remedy.Do("check the console of %s, and if its new system does not boot, select the previous one in the boot menu", name)
}

// ConsoleAfterUpgrade returns CheckConsole for a silent machine that may have started a broken system, or no remedy.
func ConsoleAfterUpgrade(s *statefile.State, name string) remedy.Remedy {
	n := FlightOf(s, name).Node
	stoppedInBoot := n != nil && n.Phase == UpgradeReboot && n.Stopped != ""
	suspect := s.Machines[name].FailedEntry != nil || FindCondition(s.Machines[name], ConditionBootEntryUnknown) != nil
	if !stoppedInBoot && !suspect {
		return remedy.Remedy{}
	}
	return CheckConsole(name)
}
