package core

import (
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

// RebootMode returns the mode for a call that reboots a machine. Unless the user has chosen one, an
// upgrade goes through the firmware, because kexec can start a system that fails at the next power cut.
func RebootMode(rollout schema.RolloutSpec, a Action) talos.RebootMode {
	if rollout.RebootMode == schema.RebootModePowerCycle {
		return talos.RebootPowercycle
	}
	if rollout.RebootMode == "" && a.Component == talos.Talos {
		return talos.RebootPowercycle
	}
	return talos.RebootDefault
}
