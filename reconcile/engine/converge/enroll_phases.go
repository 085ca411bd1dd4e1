package converge

import (
	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// A new machine goes through these phases:
//
//	awaitingConfig -> configSent -> installing -> firstBoot -> configured
//
// A config that is refused or does not arrive returns it to awaitingConfig. Any later return to
// maintenance mode leads to approvalUsed, which a new approval ends. If the install has left partitions
// and was never seen to boot, it leads to installInterrupted, which only a wipe ends.

// enrollPhase is how far a machine that responds has come.
type enrollPhase int

const (
	// awaitingConfig is in maintenance mode with an unused approval.
	awaitingConfig enrollPhase = iota
	// sendDeferred is in maintenance mode, and the agent has just failed to make the call.
	sendDeferred
	// configSent is still in the maintenance boot that received the config.
	configSent
	// approvalUsed is in maintenance mode, and may not be the machine that was approved.
	approvalUsed
	// installInterrupted is in maintenance mode, with the partitions of an install that Ichor never saw boot.
	installInterrupted
	installing
	// installUnread was installing, and has not said how far it is.
	installUnread
	// installStalled has ended its install, but has not booted from its disk.
	installStalled
	// firstBoot runs the system that Ichor installed, and is not managed yet.
	firstBoot
	// configured is managed, or was set up outside Ichor.
	configured
)

// enrollment holds the facts that determine the phase.
type enrollment struct {
	memory *clusterstate.MachineState
	seen   core.Seen
	// approval is the approvalKey in Git.
	approval string
	// deferred is set while a failed call waits for its retry.
	deferred bool
}

func (e enrollment) phase() enrollPhase {
	switch {
	case e.seen.Mode == talos.ModeMaintenance:
		return e.maintenancePhase()
	case e.seen.Installing():
		return installing
	case e.memory.Installs && !installEnded(e.seen):
		return installUnread
	case e.memory.Installs:
		return installStalled
	case awaitsFirstBoot(e.memory):
		return firstBoot
	}
	return configured
}

func (e enrollment) maintenancePhase() enrollPhase {
	if e.deferred {
		return sendDeferred
	}
	if installUnproved(e.memory) && e.seen.Preinstalled == fact.Yes {
		return installInterrupted
	}
	// Older approvals count as used too; otherwise a Git revert would renew one.
	if e.memory.ConfigSentFor == "" || e.approval > e.memory.ConfigSentFor {
		return awaitingConfig
	}
	if e.memory.ConfigSentTo != "" && e.memory.ConfigSentTo == e.seen.Fingerprint {
		return configSent
	}
	return approvalUsed
}

// awaitsFirstBoot reports whether a machine was sent its first config, and is not yet known to run it.
func awaitsFirstBoot(memory *clusterstate.MachineState) bool {
	return !memory.Managed && memory.ConfigSentTo != ""
}
