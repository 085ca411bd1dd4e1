package core

import "ichor.maesh.dev/statefile/clusterstate"

// The phases of a rollout on one machine. The values are stored.
const (
	PhaseTry      = "try"          // Applying in try mode, which the node reverts by itself.
	PhaseTried    = "tried"        // Active, and confirmed once the machine is healthy.
	PhaseConfirm  = "confirm"      // Being made permanent.
	PhaseSettle   = "settle"       // Permanent, and waiting for the machine to be Ready.
	PhaseRecover  = "recover"      // The previous config is back, and the machine is not yet healthy.
	PhaseStage    = "stage"        // Being staged for the next boot.
	PhaseAgain    = "again"        // The call had no effect and is retried after a delay.
	PhaseDrain    = "drain"        // Draining before the reboot for a staged config.
	PhaseReboot   = "reboot"       // The reboot was sent.
	PhaseUncordon = "lift"         // Uncordoning after the reboot or a failed drain.
	PhaseLater    = "reboot-later" // The drain failed and is retried after a delay.
)

// The phases of one machine's Talos upgrade. The values are stored.
const (
	UpgradeDrain      = "drain"
	UpgradeInstall    = "install"    // Drained. Nothing is installed yet.
	UpgradeInstalling = "installing" // The install was sent, and its end is not known.
	UpgradeInstalled  = "installed"  // The installer has ended.
	UpgradeReboot     = "reboot"
	UpgradeUncordon   = "uncordon"
)

// AwaitsEtcd reports whether a bootstrap was sent, and etcd has not been seen to run.
func AwaitsEtcd(s *clusterstate.State) bool { return s.Bootstrap != nil && s.Bootstrap.Done.IsZero() }

// Bootstrapped reports whether the cluster is known to have an etcd, whoever started it.
func Bootstrapped(s *clusterstate.State) bool {
	return s.Bootstrap != nil && !s.Bootstrap.Done.IsZero()
}

// MayHaveRun reports whether the cluster may have had an etcd before the one that its state records.
func MayHaveRun(s *clusterstate.State) bool {
	return s.Origin != clusterstate.OriginNew || s.Bootstrap != nil && s.Bootstrap.Rebuild
}
