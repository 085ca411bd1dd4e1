package upgrade

import (
	"regexp"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/internal/diag"
	"ichor.maesh.dev/internal/remedy"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// The installer keeps the default boot entry, overwrites the other and makes that the default. If
// a machine then runs its previous system, Talos may have reverted the default, or the boot menu or
// GRUB's fallback may have bypassed it. The API does not show which, and in the second case another
// install would overwrite the only system that boots. Only an operator can tell them apart.
//
// The installer also sets the default before it has finished the boot loader and armed Talos's
// fallback, so a failed install leaves the same doubt.

// earlyFailure matches the installer's errors that precede its boot loader step, in Talos 1.13 and
// 1.14. The one-call upgrade reports only an exit code, which proves nothing.
var earlyFailure = regexp.MustCompile(`^the installer exited with code \d+: (Error: )?(error loading machine configuration|machine configuration is invalid|` +
	`pre-flight checks failed|failed to (detect bootloader|get bootloader partitions|get blockdevice data|perform disk operations)):`)

// runsEntry reports whether the machine is known to run the entry.
func runsEntry(seen core.Seen, entry *statefile.BootEntry) bool {
	return shows(seen, talos.Installer{Version: entry.Version, Schematic: entry.Schematic})
}

// defaultUnknown reports whether the running system may not be the default entry. It is false
// between an install that has not failed and its reboot, when no second install is sent anyway.
func defaultUnknown(memory *statefile.MachineState, seen core.Seen) bool {
	entry := memory.DefaultEntry
	if entry == nil || !core.ImagesCompared(seen) || seen.BootID == "" {
		return false
	}
	awaitsReboot := !entry.Incomplete && seen.BootID == memory.InstalledOn
	return !awaitsReboot && !runsEntry(seen, entry)
}

// trackBootEntry notices a return to an older system, and forgets an entry that has proven to work.
func trackBootEntry(d *steps.Decision, name string, seen core.Seen) {
	memory, n := d.Next.Machines[name], core.FlightOf(d.Next, name).Node
	switch {
	case n != nil:
		if memory.DefaultEntry == nil && phaseOf(n) == fellBack { // It stopped under an earlier Ichor.
			memory.DefaultEntry = entryOf(n)
		}
	case seen.BootID == "" || seen.TalosVersion == "" || seen.Installing() || !memory.Managed:
	case memory.DefaultEntry != nil:
		if runsEntry(seen, memory.DefaultEntry) && core.RunsReady(seen) {
			memory.DefaultEntry = nil
		}
	case seen.BootID != memory.BootID && semver.Compare(seen.TalosVersion, memory.TalosVersion) < 0:
		memory.DefaultEntry = &statefile.BootEntry{Version: memory.TalosVersion}
	}
}

// entryOf returns the entry that an upgrade installs.
func entryOf(n *statefile.NodeUpgrade) *statefile.BootEntry {
	if n.Reinstall {
		return &statefile.BootEntry{}
	}
	return &statefile.BootEntry{Version: n.Version, Schematic: n.Schematic}
}

// bootEntryObjection refuses an install that could overwrite the running system.
func bootEntryObjection(d *steps.Decision, name string, seen core.Seen) core.Verdict {
	if !defaultUnknown(d.Next.Machines[name], seen) {
		return core.Verdict{}
	}
	return core.Verdictf("UpgradeRefused", "the running Talos %s may not be the default boot entry of %s, and an install would then overwrite it",
		seen.TalosVersion, name).With(bootEntryRemedies(d.In, name)...)
}

// bootEntryRemedies has one sequence of steps for each result of the check.
func bootEntryRemedies(in *core.Input, name string) []remedy.Remedy {
	check := remedy.Do("detach any boot media").Then(remedy.Do("check which entry its boot menu selects, even if you revert the commit"))
	install := remedy.Run("ichor node upgrade %s --boot-entry-checked", name)
	rollBack := remedy.Run("talosctl -n %s rollback", core.Host(in.Endpoint(name)))
	return []remedy.Remedy{
		check.Then(install.As("if that is the running system, install again")),
		rollBack.Then(install).When("if the menu selects the other system"),
	}
}

// ConditionBootEntryUnknown marks a machine whose running system may not be its default boot entry.
const ConditionBootEntryUnknown = "BootEntryUnknown"

// BootEntryCondition returns the message of a machine's BootEntryUnknown condition, or diag.None.
func BootEntryCondition(in *core.Input, name string, memory *statefile.MachineState, seen core.Seen) diag.Message {
	if !defaultUnknown(memory, seen) {
		return diag.None
	}
	cause := "the machine returned to its previous system, and its next reboot may start the other one"
	if memory.DefaultEntry.Incomplete {
		cause = "an install failed, and the machine's next reboot may start the half-installed system"
	}
	return diag.New(cause).With(bootEntryRemedies(in, name)...)
}
