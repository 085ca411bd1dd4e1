package upgrade

import (
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// The Talos upgrade of one machine goes through these phases:
//
//	preparing -> installed -> booting -> finishing -> done
//
// A boot that only ends an earlier install returns to preparing. Each failure has a phase of its
// own, which node_stopped.go leaves when the machine arrives after all, or when Git changes.

// nodePhase is the phase of one machine. The stored record has a step and, after a failure, a reason.
type nodePhase int

const (
	// preparing drains the machine and stages its config. The upgrade can still be given up.
	preparing nodePhase = iota
	// installed lasts from the install's call to the reboot's.
	installed
	booting
	finishing
	// drainFailed has installed nothing, and waits for a permit to drain again.
	drainFailed
	// secondDrainFailed boots its install next even after a revert, so its record must stay.
	secondDrainFailed
	// installFailed also covers a config or a reboot that the machine has refused.
	installFailed
	// bootFailed has not come back healthy, and may run the new image.
	bootFailed
	// bootedMaintenance has come back without a config.
	bootedMaintenance
	// fellBack has booted its previous installation.
	fellBack
	// stoppedEarly has stopped before its reboot for any other reason.
	stoppedEarly
)

func phaseOf(n *clusterstate.NodeUpgrade) nodePhase {
	if n.Stopped != diag.None {
		return failureOf(n)
	}
	switch n.Phase {
	case clusterstate.UpgradeDrain, clusterstate.UpgradeInstall:
		return preparing
	case clusterstate.UpgradeInstalling, clusterstate.UpgradeInstalled:
		return installed
	case clusterstate.UpgradeReboot:
		return booting
	}
	return finishing
}

func failureOf(n *clusterstate.NodeUpgrade) nodePhase {
	switch {
	case n.Phase == clusterstate.UpgradeDrain:
		return drainFailed
	case n.Failure == clusterstate.UpgradeDrainFailed:
		return secondDrainFailed
	case n.Failure == clusterstate.UpgradeInstallFailed:
		return installFailed
	case n.Failure == clusterstate.UpgradeRolledBack:
		return fellBack
	case n.Failure == clusterstate.UpgradeNeedsApproval:
		return bootedMaintenance
	case n.Phase == clusterstate.UpgradeReboot:
		return bootFailed
	}
	return stoppedEarly
}

func (p nodePhase) stopped() bool { return p >= drainFailed }

func (n node) phase() nodePhase { return phaseOf(n.NodeUpgrade) }

// imageIsSuspect reports whether the machine has run the installer or the image, and has not shown that it
// works. These phases only watch the machine, so they continue while it is paused.
func (n node) imageIsSuspect() bool {
	switch n.phase() {
	case booting, installFailed, bootFailed, bootedMaintenance, fellBack:
		return n.Installs > 0
	}
	return false
}

// advance returns the next step, or the zero Result once the machine is finished or abandoned.
func (n node) advance() steps.Result {
	if n.Leaves(n.Machine, n.imageIsSuspect()) {
		return n.setAside()
	}
	if r := n.yieldToRollback(); !r.None() {
		return r
	}
	switch n.phase() {
	case preparing:
		return n.prepare()
	case installed:
		return n.reboot()
	case booting:
		return n.verify()
	case finishing:
		return n.finish()
	}
	return n.watchStopped()
}
