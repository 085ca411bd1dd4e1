package core

import (
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
)

// RebootMode returns the mode for a call that reboots a machine. Unless the user has chosen one, an
// upgrade goes through the firmware, because kexec can start a system that fails at the next power cut.
func RebootMode(rollout schema.RolloutSpec, newImage bool) talos.RebootMode {
	if rollout.RebootMode == schema.RebootModePowerCycle {
		return talos.RebootPowercycle
	}
	if rollout.RebootMode == "" && newImage {
		return talos.RebootPowercycle
	}
	return talos.RebootDefault
}

// BootsNewImage reports whether a reboot belongs to an upgrade, or ends a boot on which an installer has run. s may be nil.
func BootsNewImage(s *clusterstate.State, a Action) bool {
	if a.Component == render.Talos {
		return true
	}
	if s == nil || s.Machines[a.Machine] == nil {
		return false
	}
	return s.Machines[a.Machine].InstalledOn == a.Boot
}
