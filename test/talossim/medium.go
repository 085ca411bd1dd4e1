package talossim

import "ichor.maesh.dev/test/talossim/machined"

// DetachMedium leaves the machine only its disk to boot from.
func (n *Node) DetachMedium() { n.mediumDetached.Store(true) }

// WipeFromMedium boots the medium with talos.experimental.wipe=system, which erases the system disk and reboots.
func (n *Node) WipeFromMedium() error {
	if err := n.PowerOff(); err != nil {
		return err
	}
	if err := n.store.Wipe(); err != nil {
		return err
	}
	n.PowerOn()
	return nil
}

// hasNothingToBoot reports whether the machine stays dark after a boot that ended with the outcome.
func (n *Node) hasNothingToBoot(outcome machined.Outcome) bool {
	if !n.spec.DiskOnly && !n.mediumDetached.Load() {
		return false
	}
	if n.store.Installed() {
		return n.store.HalfWritten() && outcome != machined.Kexec
	}
	return n.store.EverInstalled()
}
