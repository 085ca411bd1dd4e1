package model

import (
	"cmp"
	"fmt"
	"path"
	"strings"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/schema/schematic"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
)

// installErrors holds the installer's last line for the faults that make it fail.
var installErrors = map[ImageFault]string{
	ImageFailsInstall: "failed to detect bootloader: input/output error",
	ImageFailsLate:    "failed to install bootloader: no space left on device",
}

// bootEntry is an installed system that does not run.
type bootEntry struct {
	// file is its name under systemd-boot.
	file                                         string
	image, version, schematic, kernelArgs, cloud string
	fault                                        ImageFault
	// slot is the entry that its installer overwrites.
	slot int
}

// bootLoader has two entries. That of the running system is nil, unless it was overwritten.
type bootLoader struct {
	entries              [2]*bootEntry
	booted, defaultEntry int
	// bootedFile is empty for the system of the first install.
	bootedFile string
	// lostDefault is set if systemd-boot's default names a file that does not exist.
	lostDefault string
	loaderVariables
	// atConsole makes the next boot start the entry that works.
	atConsole bool
	installs  int
	// FailedBoots counts the boots in which the default entry did not come up.
	FailedBoots int
	// EntriesUnreadable makes each read of the EFI variables fail.
	EntriesUnreadable bool
}

func (m *Machine) runningFile() string { return cmp.Or(m.bootedFile, "talos-"+m.Version+".efi") }

// nextEntry returns the default entry, which is nil if it is the running system. An installer that has ended counts.
func (m *Machine) nextEntry() *bootEntry {
	if m.written != nil && m.written.fault != ImageFailsInstall && !m.now().Before(m.installEnds) {
		return m.written
	}
	return m.entries[m.defaultEntry]
}

func (e *bootEntry) broken() bool {
	return e != nil && (e.fault == ImageUnbootable || e.fault == ImageFailsLate)
}

// RebootIsBlind reports whether a reboot would select a system that an earlier boot or a failed install has shown to be broken.
func (m *Machine) RebootIsBlind() bool {
	untried := m.written != nil && m.written.fault == ImageUnbootable
	return m.nextEntry().broken() && !untried
}

// LoseInstall cuts the power just after the installer has set the default entry, so that its file is lost.
// systemd-boot then selects the highest version.
func (m *Machine) LoseInstall() {
	m.lostDefault = m.written.file
	m.written = nil
	m.setInMenu = false
	m.defaultEntry = m.booted
	if other := m.entries[1-m.booted]; other != nil && semver.Compare(other.version, m.Version) > 0 {
		m.defaultEntry = 1 - m.booted
	}
	m.PowerCycle()
}

// SelectWorkingEntry power-cycles the machine, and selects the entry that works in the boot menu.
func (m *Machine) SelectWorkingEntry() {
	m.PowerOff()
	m.completeInstall()
	m.atConsole = true
	m.PowerOn()
}

// SelectDefaultEntry also presses Shift+D in the menu of systemd-boot.
func (m *Machine) SelectDefaultEntry() {
	m.PowerOff()
	m.completeInstall()
	m.defaultEntry = m.booted
	m.lostDefault = ""
	m.preferred = ""
	m.setInMenu = true
	m.SelectWorkingEntry()
}

// StuckInBoot reports whether the machine has started a system that does not boot.
func (m *Machine) StuckInBoot() bool {
	return m.Powered && m.Stage == StageAway && m.then == nil && m.nextEntry().broken()
}

// overwrittenBy returns the entry that the installer of a version overwrites. It keeps the default entry.
// From Talos 1.14 on, it keeps the entry that systemd-boot has started instead, unless a kexec has followed.
func (m *Machine) overwrittenBy(version string) int {
	findsRunning := m.SDBoot && !m.kexecBoot && semver.Compare(version, "v1.14.0") >= 0
	if findsRunning || m.lostDefault != "" {
		return 1 - m.booted
	}
	return 1 - m.defaultEntry
}

// InstallKeepsRunning reports whether the installer of an image would leave the running system on the disk.
func (m *Machine) InstallKeepsRunning(image string) bool {
	return m.overwrittenBy(imagename.ReleaseOf(image)) != m.booted && m.entries[m.booted] == nil
}

// RunsDefault reports whether the running system is the default entry, and is still on the disk.
func (m *Machine) RunsDefault() bool {
	return (m.booted == m.defaultEntry || m.lostDefault != "") && m.entries[m.booted] == nil
}

// Rollback is 'talosctl rollback': it makes the other entry the default, and reboots.
func (m *Machine) Rollback() {
	m.completeInstall()
	if m.lostDefault != "" { // Talos then takes the running entry for the default.
		m.defaultEntry = m.booted
		m.lostDefault = ""
	}
	m.defaultEntry = 1 - m.defaultEntry
	m.setInMenu = false
	m.GoDown(StageRebooting, m.BootUp)
}

// newEntry returns what an installer writes when it reads the config c.
func (m *Machine) newEntry(image storedImage, c *Config, kernelArgs []string) *bootEntry {
	e := &bootEntry{image: image.name, version: imagename.ReleaseOf(image.name), fault: image.fault}
	e.slot = m.overwrittenBy(e.version)
	m.installs++
	e.file = fmt.Sprintf("talos-%s~%d.efi", e.version, m.installs)
	if id, _, _ := strings.Cut(path.Base(image.name), ":"); schematic.IsID(id) {
		e.schematic = id
	}
	if !m.ownCmdline(c) {
		kernelArgs = m.Cluster.Schematics[e.schematic].KernelArgs
	}
	e.kernelArgs = strings.Join(kernelArgs, " ")
	e.cloud = m.cloudAfter(image.name, c)
	return e
}

// completeInstall makes what this boot's installer wrote the default entry.
func (m *Machine) completeInstall() {
	if m.written != nil && m.written.fault != ImageFailsInstall {
		m.defaultEntry = m.written.slot
		m.entries[m.defaultEntry] = m.written
		m.lostDefault = ""
		m.setInMenu = false
	}
	m.written = nil
}

// bootInstallation starts an entry, and reports whether that boots. Only GRUB falls back to the other by itself.
func (m *Machine) bootInstallation() (boots bool) {
	before := m.menu()
	m.completeInstall()
	defer m.noteBoot(before)
	n := m.startedEntry()
	if e := m.entries[n]; e.broken() || e != nil && e.fault == ImageFallsBack {
		m.FailedBoots++
	}
	chooses := m.atConsole || !m.SDBoot
	m.atConsole = false
	switch e := m.entries[n]; {
	case e != nil && e.fault == ImageFallsBack:
		m.defaultEntry = 1 - n
		m.setInMenu = false
		n = 1 - n
	case e.broken() && !chooses:
		return false
	case e.broken():
		n = 1 - n
	}
	e := m.entries[n]
	if e == nil {
		return true
	}
	if m.entries[m.booted] == nil {
		m.entries[m.booted] = &bootEntry{file: m.runningFile(), image: m.Image, version: m.Version, schematic: m.Schematic, cloud: m.Cloud, kernelArgs: m.KernelArgs}
	}
	m.Image, m.Version, m.Schematic, m.KernelArgs = e.image, e.version, e.schematic, e.kernelArgs
	m.Cloud = e.cloud
	m.bootedFile = e.file
	m.booted, m.entries[n] = n, nil
	if e.fault == ImageLosesConfig {
		m.Persistent = nil
	}
	return true
}

// BootOtherEntry power-cycles the machine, and selects the other entry in the boot menu from then on.
func (m *Machine) BootOtherEntry() {
	m.entries[m.booted] = &bootEntry{file: m.runningFile(), image: m.Image, version: m.Version, schematic: m.Schematic, cloud: m.Cloud, fault: ImageUnbootable}
	m.SelectWorkingEntry()
}
