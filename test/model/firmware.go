package model

import "ichor.maesh.dev/talos"

// firmware is the part of a machine that decides whether a boot starts at all.
type firmware struct {
	// MediumDetached leaves the machine only its disk to boot from.
	MediumDetached bool
	// MediumFirst makes the firmware start the medium, whose Talos halts because the disk has one.
	MediumFirst bool
	// halfWritten is set from an installer's partitioning until it has written the boot files.
	halfWritten bool
	// kexec is set while a boot starts without the firmware.
	kexec bool
}

// restart starts the boot that follows a reboot in the given mode.
func (m *Machine) restart(mode talos.RebootMode) {
	m.kexec = mode != talos.RebootPowercycle
	m.BootUp()
	m.kexec = false
}

// kernelStarts reports whether this boot reaches Talos.
func (m *Machine) kernelStarts() bool {
	if m.kexec {
		return true
	}
	if m.MediumFirst && !m.MediumDetached {
		return false
	}
	if m.MediumDetached && m.halfWritten {
		return false
	}
	return m.Cluster.imageFault(m.Image) != ImageOnlyKexec
}

// WipeFromMedium boots the medium with talos.experimental.wipe=system, which erases the system disk and reboots.
func (m *Machine) WipeFromMedium() {
	m.PowerOff()
	m.WipeEtcd()
	m.Persistent = nil
	m.Leftovers = nil
	m.Preinstalled = false
	m.halfWritten = false
	m.PowerOn()
}
