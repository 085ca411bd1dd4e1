package upgrade

import (
	"regexp"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// This file keeps the record on which core.BootEntryInDoubt relies if the boot entries cannot be read.

// earlyFailure matches the installer's errors that precede its boot loader step, in Talos 1.13 and 1.14. Any other
// failure may follow the change of the default entry. The one-call upgrade reports only an exit code, which proves nothing.
var earlyFailure = regexp.MustCompile(`^the installer exited with code \d+: (Error: )?(error loading machine configuration|machine configuration is invalid|` +
	`pre-flight checks failed|failed to (detect bootloader|get bootloader partitions|get blockdevice data|perform disk operations)):`)

// trackBootEntry notices a return to an older system, and forgets an entry that is no longer in doubt.
func trackBootEntry(d *steps.Decision, name string, seen core.Seen) {
	memory, n := d.Next.Machines[name], d.Next.FlightOf(name).Node
	switch read := seen.RunsDefaultEntry(); {
	case seen.BootID == "", seen.BootID == memory.InstalledOn: // The record says how the install of this boot has ended.
	case read == fact.Yes:
		memory.DefaultEntry = nil
	case read == fact.No:
		if memory.DefaultEntry == nil { // A later read that fails must not end the doubt.
			memory.DefaultEntry = &clusterstate.BootEntry{}
		}
	case n != nil:
		if memory.DefaultEntry == nil && phaseOf(n) == fellBack { // A stored fallback may lack the entry.
			memory.DefaultEntry = entryOf(n)
		}
	case seen.TalosVersion == "" || seen.Installing() || !memory.Managed:
	case memory.DefaultEntry != nil:
		if core.RunsEntry(seen, memory.DefaultEntry) && core.RunsReady(seen) {
			memory.DefaultEntry = nil
		}
	case seen.BootID != memory.BootID && semver.Compare(seen.TalosVersion, memory.TalosVersion) < 0:
		memory.DefaultEntry = &clusterstate.BootEntry{Version: memory.TalosVersion}
	}
	if memory.DefaultEntry != nil {
		memory.DefaultEntry.Replaceable = core.DefaultEntryReplaceable(memory, seen)
	}
}

// entryOf returns the entry that an upgrade installs.
func entryOf(n *clusterstate.NodeUpgrade) *clusterstate.BootEntry {
	if n.Reinstall {
		return &clusterstate.BootEntry{}
	}
	return &clusterstate.BootEntry{Version: n.Version, Schematic: n.Schematic}
}

// bootEntryObjection refuses an install that could overwrite the running system, or that the firmware would not start.
func bootEntryObjection(d *steps.Decision, name string, seen core.Seen) core.Verdict {
	memory := d.Next.Machines[name]
	if !core.InstallKeepsRunning(memory, seen) {
		return core.Verdictf("UpgradeRefused", "an install could overwrite the running Talos %s on %s: %s",
			seen.TalosVersion, name, core.BootEntryDoubt(d.In, name, memory, seen))
	}
	if preferred := seen.BootEntries.Preferred; preferred != "" && preferred == seen.RunningEntry() {
		return core.Verdictf("UpgradeRefused", "the boot menu of %s prefers the running Talos %s, so it would not start a new system", name, seen.TalosVersion).
			With(core.MakeRunningDefault(name, seen))
	}
	return core.Verdict{}
}

// FailedEarly reports whether an installer's error shows that the default boot entry is unchanged.
func FailedEarly(response string) bool { return earlyFailure.MatchString(response) }
