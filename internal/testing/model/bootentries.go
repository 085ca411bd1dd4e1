package model

import (
	"path"
	"strings"

	"ichor.maesh.dev/internal/machineconfig/schematic"
	"ichor.maesh.dev/talos"
)

// installErrors holds the installer's last line for the faults that make it fail.
var installErrors = map[ImageFault]string{
	ImageFailsInstall: "failed to detect bootloader: input/output error",
	ImageFailsLate:    "failed to install bootloader: no space left on device",
}

// bootEntry is an installed system that does not run.
type bootEntry struct {
	image, version, schematic, kernelArgs, cloud string
	fault                                        ImageFault
}

// bootLoader has two entries. That of the running system is nil, unless it was overwritten.
type bootLoader struct {
	entries              [2]*bootEntry
	booted, defaultEntry int
}

// RunsDefault reports whether an install would keep the running system. The installer keeps the
// default entry and overwrites the other.
func (m *Machine) RunsDefault() bool { return m.booted == m.defaultEntry && m.entries[m.booted] == nil }

// Rollback is 'talosctl rollback': it makes the other entry the default, and reboots.
func (m *Machine) Rollback() {
	m.completeInstall()
	m.defaultEntry = 1 - m.defaultEntry
	m.GoDown(StageRebooting, m.BootUp)
}

// newEntry returns what an installer writes when it reads the config c.
func (m *Machine) newEntry(image storedImage, c *Config, kernelArgs []string) *bootEntry {
	e := &bootEntry{image: image.name, version: talos.ReleaseOf(image.name), fault: image.fault}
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
		m.defaultEntry = 1 - m.defaultEntry
		m.entries[m.defaultEntry] = m.written
	}
	m.written = nil
}

// bootInstallation starts an entry.
func (m *Machine) bootInstallation() {
	m.completeInstall()
	n := m.defaultEntry
	switch e := m.entries[n]; {
	case e != nil && e.fault == ImageFallsBack:
		m.defaultEntry = 1 - n
		n = 1 - n
	case e != nil && (e.fault == ImageUnbootable || e.fault == ImageFailsLate):
		n = 1 - n
	}
	e := m.entries[n]
	if e == nil {
		return
	}
	if m.entries[m.booted] == nil {
		m.entries[m.booted] = &bootEntry{image: m.Image, version: m.Version, schematic: m.Schematic, cloud: m.Cloud, kernelArgs: m.KernelArgs}
	}
	m.Image, m.Version, m.Schematic, m.KernelArgs = e.image, e.version, e.schematic, e.kernelArgs
	m.Cloud = e.cloud
	m.booted, m.entries[n] = n, nil
	if e.fault == ImageLosesConfig {
		m.Persistent = nil
	}
}

// BootOtherEntry power-cycles the machine, and selects the other entry in the boot menu from then on.
func (m *Machine) BootOtherEntry() {
	m.entries[m.booted] = &bootEntry{image: m.Image, version: m.Version, schematic: m.Schematic, cloud: m.Cloud, fault: ImageUnbootable}
	m.PowerCycle()
}
