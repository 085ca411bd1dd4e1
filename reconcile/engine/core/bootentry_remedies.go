package core

import (
	"fmt"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

const (
	// notReset follows each mention of an entry, because the next line of the menu wipes the machine without asking.
	notReset = `(not a "Reset" entry, which wipes the machine)`
	// pressShiftD names the capital, because d sets another variable since systemd-boot 260. The key toggles.
	pressShiftD = `press Shift+D until the menu shows "Default boot entry selected"`
)

// BootEntryDoubt describes a doubt and how it ends, or returns diag.None. It does not name the machine.
func BootEntryDoubt(in *Input, name string, memory *clusterstate.MachineState, seen Seen) diag.Message {
	if !BootEntryInDoubt(memory, seen) {
		return diag.None
	}
	if seen.RunsDefaultEntry() == fact.No {
		return otherDefaultDoubt(in, name, memory, seen)
	}
	cause := "the machine returned to its previous system, and its next reboot may start the other one"
	if memory.DefaultEntry.Incomplete {
		cause = "an install failed, and the machine's next reboot may start the half-installed system"
	}
	doubt := diag.New(cause)
	// The other remedies install the image in Git.
	if declares(seen, memory.DefaultEntry) {
		doubt = doubt.With(remedy.Revert.As("revert the commit that introduced %s", seen.Config.Installer.Image))
	}
	return doubt.With(unreadEntryRemedies(in, name, seen)...)
}

// otherDefaultDoubt is for a machine whose variables show that its next boot starts another entry.
func otherDefaultDoubt(in *Input, name string, memory *clusterstate.MachineState, seen Seen) diag.Message {
	next := seen.NextEntry()
	if talos.IsResetEntry(next) {
		return diag.Newf("the default boot entry is %s, so a reboot may wipe the machine", next).With(MakeRunningDefault(name, seen))
	}
	doubt := diag.Newf("the default boot entry is %s and not the running %s, so a reboot may start a broken system", next, seen.RunningEntry())
	if InstallKeepsRunning(memory, seen) && !declaresDefaultEntry(in, name, memory, seen) {
		doubt = doubt.With(Upgrade(name).As("replace that entry with Talos %s", seen.Config.Installer.Version))
	}
	doubt = doubt.With(MakeRunningDefault(name, seen))
	if !RunsReady(seen) {
		doubt = doubt.With(remedy.Do("select the other system there %s, and %s", notReset, pressShiftD).When("if the running system is the broken one"))
	}
	if entry := memory.DefaultEntry; entry == nil || entry.Version == "" && !entry.Incomplete { // No install of Ichor has failed.
		doubt = doubt.With(Reboot(name).Flag("--skip-gates").When("to start the default entry anyway"))
	}
	return doubt
}

// declaresDefaultEntry reports whether Git may still declare the suspect system, so that an install would bring it back.
func declaresDefaultEntry(in *Input, name string, memory *clusterstate.MachineState, seen Seen) bool {
	declared := seen.Config.Installer
	if in.State != nil {
		if n := in.State.FlightOf(name).Node; n != nil && n.Image == declared.Image {
			return true
		}
	}
	if entry := memory.DefaultEntry; entry != nil && entry.Version != "" {
		return declares(seen, entry)
	}
	return declared.Version != seen.TalosVersion && declared.Version == talos.EntryVersion(seen.NextEntry())
}

func declares(seen Seen, entry *clusterstate.BootEntry) bool {
	return entry.Version == seen.Config.Installer.Version && entry.Schematic == seen.Config.Installer.Schematic
}

// MakeRunningDefault is the step at the console of systemd-boot that makes the running system the default entry.
func MakeRunningDefault(name string, seen Seen) remedy.Remedy {
	return detachMedia(name).Then(remedy.Do("reboot %s at its console, select %s, %s, and start it", name, describeEntry(seen), pressShiftD))
}

// unreadEntryRemedies has the operator read the boot menu, and then state the result with a signed install.
func unreadEntryRemedies(in *Input, name string, seen Seen) []remedy.Remedy {
	check := detachMedia(name).
		Then(remedy.Do("reboot %s at its console, note which entry the boot menu preselects, and start %s", name, describeEntry(seen)))
	install := remedy.Run("ichor node upgrade %s --boot-entry-checked", name)
	// 'talosctl rollback' is a swap only on GRUB. On systemd-boot, it can move the default away from the running entry.
	correct := remedy.Do("select it there again, and %s", pressShiftD)
	if seen.Installation.SDBoot == fact.No {
		correct = remedy.Run("talosctl -n %s rollback", Host(in.Endpoint(name)))
	}
	return []remedy.Remedy{
		check.Then(install.As("if that was preselected, install again")),
		correct.Then(install).When("if the menu preselected the other system"),
	}
}

// describeEntry names the running system as the boot menu does.
func describeEntry(seen Seen) string {
	return fmt.Sprintf("%q %s", seen.RunningEntryTitle(seen.OtherEntryVersion()), notReset)
}

// detachMedia precedes each visit to the console, because a medium that boots first shows a menu of its own.
func detachMedia(name string) remedy.Remedy { return remedy.Do("detach any boot media from %s", name) }

// CheckConsole is the remedy for a machine that does not respond after its upgrade's reboot. n may be nil.
func CheckConsole(name string, n *clusterstate.NodeUpgrade) remedy.Remedy {
	previous := "the system that worked"
	if n != nil && n.PreviousTitle != "" {
		previous = fmt.Sprintf("%q", n.PreviousTitle)
	}
	return detachMedia(name).
		Then(remedy.Do("check the console of %s, and restart it if it has booted the medium", name)).
		Then(remedy.Do("if its new system does not boot, select %s in the boot menu %s", previous, notReset))
}

// IsCheckConsole reports whether a remedy is CheckConsole for the machine.
func IsCheckConsole(r remedy.Remedy, name string) bool {
	return len(r.Steps) > 1 && r.Steps[1].Text == CheckConsole(name, nil).Steps[1].Text
}

// ConsoleAfterUpgrade returns CheckConsole for a silent machine that may have started a broken system, or no remedy.
func ConsoleAfterUpgrade(s *clusterstate.State, name string) remedy.Remedy {
	n := s.FlightOf(name).Node
	stoppedInBoot := n != nil && n.Phase == clusterstate.UpgradeReboot && n.Stopped != diag.None
	suspect := s.Machines[name].FailedEntry != nil || s.Machines[name].BootEntryInDoubt
	if !stoppedInBoot && !suspect {
		return remedy.Remedy{}
	}
	return CheckConsole(name, n)
}
