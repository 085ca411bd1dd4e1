package clusterstate

import (
	"time"

	"ichor.maesh.dev/problem/diag"
)

// RolloutState tracks a config change that is applied to one machine at a time.
type RolloutState struct {
	Machine string       `json:"machine"`
	Digest  string       `json:"digest"`
	Phase   RolloutPhase `json:"phase"`
	Since   time.Time    `json:"since"`
	// From is the digest that the machine ran before, and WasReady whether it was Ready then.
	From     string `json:"from,omitempty"`
	WasReady bool   `json:"wasReady,omitempty"`
	// Failing lists the components that failed before the change.
	Failing []string `json:"failing,omitempty"`
	// Passed lists the outside checks that passed before a live change.
	Passed []string `json:"passed,omitempty"`
	// RestartsEtcd is set if the try has restarted the machine's etcd.
	RestartsEtcd bool `json:"restartsEtcd,omitempty"`
	// Cause is the latest reason why the change, or the drain for it, was failing.
	Cause diag.Message `json:"cause,omitzero"`
	// LockedOut is set if the machine has refused a new connection while it tried the config.
	LockedOut bool `json:"lockedOut,omitempty"`
	// DrainFailed is set from a drain that has failed until the next one begins. MachineState.FailedDrain counts them.
	DrainFailed bool `json:"drainFailed,omitempty"`
	// Epoch identifies the writer that tried the change. A later writer may retry a change that was
	// reverted when its predecessor crashed.
	Epoch uint64 `json:"epoch,omitempty"`
	// BootID identifies the boot on which the change was tried.
	BootID string `json:"bootID,omitempty"`
	// Failures counts the unsuccessful calls to this machine.
	Failures int `json:"failures,omitempty"`
	// Evacuation is the progress of the drain before the reboot.
	Evacuation *Evacuation `json:"evacuation,omitempty"`
	// Stopped is set if a machine did not recover, which halts the rollout.
	Stopped diag.Message `json:"stopped,omitzero"`
}

// RolloutPhase is the step of a rollout on one machine.
type RolloutPhase string

// The phases of a rollout.
const (
	PhaseTry      RolloutPhase = "try"          // Applying in try mode, which the node reverts by itself.
	PhaseTried    RolloutPhase = "tried"        // Active, and confirmed once the machine is healthy.
	PhaseConfirm  RolloutPhase = "confirm"      // Being made permanent.
	PhaseSettle   RolloutPhase = "settle"       // Permanent, and waiting for the machine to be Ready.
	PhaseRecover  RolloutPhase = "recover"      // The previous config is back, and the machine is not yet healthy.
	PhaseStage    RolloutPhase = "stage"        // Being staged for the next boot.
	PhaseAgain    RolloutPhase = "again"        // The call had no effect and is retried after a delay.
	PhaseDrain    RolloutPhase = "drain"        // Draining before the reboot for a staged config.
	PhaseReboot   RolloutPhase = "reboot"       // The reboot was sent.
	PhaseUncordon RolloutPhase = "lift"         // Uncordoning after the reboot or a failed drain.
	PhaseLater    RolloutPhase = "reboot-later" // The drain failed and is retried after a delay.
)

// Rollback returns one machine to its previous config. No other machine changes meanwhile.
type Rollback struct {
	Machine string `json:"machine"`
	// Digest is the config that failed, and To the one that the machine ran before.
	Digest string `json:"digest"`
	To     string `json:"to"`
	// Cause names the failing component.
	Cause diag.Message `json:"cause"`
	// Commit is the last one with which the machine was compared. A later one may have corrected the config.
	Commit string `json:"commit,omitempty"`
	// Superseded is set while Git has replaced the failed config. The rollback then fails no commit.
	Superseded bool `json:"superseded,omitempty"`
}
