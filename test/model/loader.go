package model

import (
	"cmp"
	"slices"
	"strings"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/talos"
)

// loaderVariables is what systemd-boot and Talos keep in the firmware, besides the default entry.
type loaderVariables struct {
	// setInMenu is set if the boot menu has written the default entry, which is then in lower case.
	setInMenu bool
	// flagMissing is setInMenu as of the start of this boot. Talos then reports neither systemd-boot nor its entry.
	flagMissing bool
	// preferred is the file that outranks the default entry when the firmware boots.
	preferred string
	// kexecBoot is set if this boot has bypassed systemd-boot, whose variables are then those in staleMenu.
	kexecBoot bool
	staleMenu bootMenu
}

// bootMenu is what a run of systemd-boot leaves in its variables.
type bootMenu struct {
	selected string
	listed   []string
}

func (m *Machine) menu() bootMenu {
	if m.kexecBoot {
		return m.staleMenu
	}
	files := []string{m.runningFile()}
	if other := m.entries[1-m.booted]; other != nil {
		files = append(files, other.file)
		if semver.Compare(other.version, m.Version) > 0 {
			slices.Reverse(files)
		}
	}
	menu := bootMenu{selected: m.runningFile()}
	for _, file := range files {
		menu.listed = append(menu.listed, file, file+"@reset-maintenance")
	}
	return menu
}

// noteBoot updates the variables once a boot has chosen its entry.
func (m *Machine) noteBoot(before bootMenu) {
	m.kexecBoot = m.kexec
	m.staleMenu = before
	m.flagMissing = m.setInMenu
}

// startedEntry returns the entry that a boot starts by itself.
func (m *Machine) startedEntry() int {
	if m.kexec || m.preferred == "" {
		return m.defaultEntry
	}
	for n, e := range m.entries {
		runs := e == nil && n == m.booted && m.runningFile() == m.preferred
		if runs || e != nil && e.file == m.preferred {
			return n
		}
	}
	return m.defaultEntry
}

// observeEntries returns what the EFI variables and Talos show.
func (m *Machine) observeEntries() talos.BootEntries {
	if !m.SDBoot {
		return talos.BootEntries{}
	}
	if m.EntriesUnreadable {
		return talos.BootEntries{Unread: true}
	}
	menu := m.menu()
	found := talos.BootEntries{
		Default: cmp.Or(m.lostDefault, m.runningFile()), DefaultFromMenu: m.setInMenu, DefaultRewritten: fact.No,
		Preferred: m.preferred, Selected: menu.selected, Listed: strings.Join(menu.listed, " "), Kexec: m.kexecBoot,
	}
	switch {
	case m.flagMissing:
	case m.kexecBoot && m.lostDefault != "": // After a kexec, Talos takes the default for the running entry.
		found.Booted = m.lostDefault
	default:
		found.Booted = m.runningFile()
	}
	next := m.nextEntry()
	switch {
	case next != nil && next == m.written:
		found.Default = next.file
		found.DefaultFromMenu = false
		found.DefaultRewritten = fact.Yes
	case next != nil && m.lostDefault == "":
		found.Default = next.file
	}
	return found
}

// KeepForeignDefault leaves a default entry that names no file, as a disk that was overwritten with another image does.
func (m *Machine) KeepForeignDefault(file string) { m.lostDefault = file }

// PreferRunningEntry presses d without Shift in the menu of systemd-boot 260 or later.
func (m *Machine) PreferRunningEntry() {
	m.SelectDefaultEntry()
	m.setInMenu = false
	m.preferred = m.runningFile()
}
