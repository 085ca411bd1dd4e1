package talos

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/fact"
)

// entryName matches the ID of an entry, such as talos-v1.14.1~1.efi. The number tells two installs of
// one version apart. A suffix such as @reset-maintenance selects a profile that wipes the machine.
var entryName = regexp.MustCompile(`^talos-(v[0-9a-z.-]{1,64}?)(~\d{1,9})?\.efi(@[0-9a-z-]{1,32})?$`)

// BootEntries holds the EFI variables of systemd-boot, with names in lower case. It is zero on GRUB.
type BootEntries struct {
	// Booted is the running entry according to Talos, which reports none if the boot menu has set the default.
	Booted string
	// Default is the entry that an installer, or Shift+D in the boot menu, has chosen.
	Default string
	// DefaultFromMenu is set if no installer has written Default.
	DefaultFromMenu bool
	// DefaultRewritten is whether Default was set during this boot. It is read only if Listed lacks that entry.
	DefaultRewritten fact.Fact
	// Preferred is what the key d sets since systemd-boot 260. It outranks Default, and Talos never clears it.
	Preferred string
	// Selected is the entry that systemd-boot last started.
	Selected string
	// Listed names the entries that systemd-boot found then, in the order of its menu, separated by spaces.
	Listed string
	// Kexec is set if this boot has bypassed systemd-boot, so that Selected and Listed describe an earlier one.
	Kexec bool
	// Unread is set if a variable could not be read or understood.
	Unread bool
}

// SystemdBoot corrects Talos's flag bootedWithUKI, which is false once the boot menu has set the default entry.
func (e BootEntries) SystemdBoot(flag fact.Fact) fact.Fact {
	if flag == fact.Yes || e.Selected != "" {
		return fact.Yes
	}
	if e.Unread {
		return fact.Unknown
	}
	return flag
}

func (e BootEntries) lists(name string) bool { return slices.Contains(strings.Fields(e.Listed), name) }

// EntryVersion returns the Talos version in the name of an entry, or "".
func EntryVersion(name string) string {
	match := entryName.FindStringSubmatch(name)
	if match == nil {
		return ""
	}
	return match[1]
}

// IsResetEntry reports whether an entry wipes the machine when it starts.
func IsResetEntry(name string) bool { return strings.Contains(name, "@") }

// RunningEntry returns the entry of systemd-boot that runs, or "" if that is unknown.
func (o Observation) RunningEntry() string {
	e := o.BootEntries
	candidates := []string{e.Booted, e.Selected}
	if e.Kexec && e.DefaultFromMenu { // A kexec loads the default entry, and no installer has changed that since.
		candidates = []string{e.Default, e.Selected}
	}
	for _, name := range candidates {
		// A variable can be left over from an earlier boot.
		if name != "" && EntryVersion(name) == o.TalosVersion && !IsResetEntry(name) {
			return name
		}
	}
	return ""
}

// DefaultEntryMissing reports whether the default entry names no file, as after a disk was overwritten with another image.
func (o Observation) DefaultEntryMissing() bool {
	e, running := o.BootEntries, o.RunningEntry()
	listIsCurrent := e.lists(running) && e.DefaultRewritten == fact.No
	return e.Default != "" && listIsCurrent && !e.lists(e.Default)
}

// NextEntry returns the entry that the next boot starts, or "" if that is unknown. If a kexec and the
// firmware would start different ones, it returns the one that does not run.
func (o Observation) NextEntry() string {
	e, running := o.BootEntries, o.RunningEntry()
	if e.Unread || running == "" {
		return ""
	}
	if e.Preferred != running && e.lists(e.Preferred) {
		return e.Preferred
	}
	if e.Default != "" && !o.DefaultEntryMissing() {
		return e.Default
	}
	if e.Preferred == running {
		return running
	}
	if !e.lists(running) {
		return ""
	}
	return strings.Fields(e.Listed)[0] // Without a default, systemd-boot starts its first entry.
}

// RunsDefaultEntry reports whether the next boot starts the system that runs now.
func (o Observation) RunsDefaultEntry() fact.Fact {
	next := o.NextEntry()
	if next == "" {
		return fact.Unknown
	}
	return factOf(next == o.RunningEntry(), nil)
}

// RunningEntryTitle returns the title of the running system in the boot menu, beside a system of
// another or the same version. GRUB puts "A - " or "B - " before it.
func (o Observation) RunningEntryTitle(otherVersion string) string {
	if o.Installation.SDBoot == fact.No {
		return "Talos " + o.TalosVersion
	}
	title := "Talos (" + o.TalosVersion + ")"
	running := o.RunningEntry()
	if otherVersion == o.TalosVersion && running != "" { // The menu extends equal titles until they differ.
		return fmt.Sprintf("%s (%s) (%s)", title, o.TalosVersion, running)
	}
	return title
}

// OtherEntryVersion returns the version of the installed system that does not run, or "" if there is none or it is unknown.
func (o Observation) OtherEntryVersion() string {
	running := o.RunningEntry()
	for _, name := range append([]string{o.NextEntry()}, strings.Fields(o.BootEntries.Listed)...) {
		if name != "" && name != running && !IsResetEntry(name) {
			return EntryVersion(name)
		}
	}
	return ""
}
