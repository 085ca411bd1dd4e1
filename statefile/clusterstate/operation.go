package clusterstate

import (
	"time"

	"ichor.maesh.dev/problem/diag"
)

// OperationPhase is the lifecycle phase of an operation.
type OperationPhase string

// The phases of an operation.
const (
	// OperationPending means that the operation is accepted and queued.
	OperationPending OperationPhase = "Pending"
	// OperationRunning means that the operation has started.
	OperationRunning OperationPhase = "Running"
	// OperationShutDown means that the target of a shutdown is off. The operation holds no lock and
	// completes when the machine returns.
	OperationShutDown OperationPhase = "ShutDown"
	// OperationPaused means that a step failed; see Failure. Continuing requires a signed
	// resume or cancel.
	OperationPaused OperationPhase = "Paused"
	// OperationCompleted and OperationCancelled are the terminal phases of an accepted operation.
	OperationCompleted OperationPhase = "Completed"
	OperationCancelled OperationPhase = "Cancelled"
	// OperationRefused means that the operation was never accepted; see Refusal.
	OperationRefused OperationPhase = "Refused"
	// OperationSkipped means that the operation may already have run: it belongs to another state, or
	// its file was in Git when a state was created for a cluster with unknown history.
	OperationSkipped OperationPhase = "Skipped"
)

// OperationPhases returns all phases in lifecycle order.
func OperationPhases() []OperationPhase {
	return []OperationPhase{OperationPending, OperationRunning, OperationShutDown, OperationPaused, OperationCompleted, OperationCancelled,
		OperationRefused, OperationSkipped}
}

// Over reports whether p is a terminal phase.
func (p OperationPhase) Over() bool {
	switch p {
	case OperationCompleted, OperationCancelled, OperationRefused, OperationSkipped:
		return true
	}
	return false
}

// UnlistedRefusals bounds the operations whose signer was refused when the state had no room for a
// record. It keeps a change to the signers from starting them.
type UnlistedRefusals struct {
	// Signers is the digest of the signers in use, and Newest the latest createdAt of those operations.
	Signers string    `json:"signers,omitempty"`
	Newest  time.Time `json:"newest"`
	// Cutoff is what Newest was when the signers last changed. No operation created by then is accepted.
	Cutoff time.Time `json:"cutoff,omitzero"`
}

// OperationState is the persisted state of a signed operation. State.Operations lists them in the
// order first seen.
type OperationState struct {
	Name string `json:"name"`
	// Digest is the hex SHA-256 of the file. Together with the cluster ID and Name, it identifies
	// the operation.
	Digest string `json:"digest"`
	// Kind and Action come from the file; only kind node has an Action. Target is the affected
	// machine or backup.
	Kind   string `json:"kind,omitempty"`
	Action string `json:"action,omitempty"`
	Target string `json:"target,omitempty"`
	// Snapshot is the snapshot that a restore names.
	Snapshot string `json:"snapshot,omitempty"`
	// Source is "git" or "inbox", and File is the path within that source.
	Source string `json:"source"`
	File   string `json:"file"`
	// Data and Signature are the exact file contents, both printable ASCII. An agent that continues
	// the operation verifies them again. They are cleared when it ends.
	Data      string `json:"data,omitempty"`
	Signature string `json:"signature,omitempty"`
	// Override reports whether the signature had to use the override namespace.
	Override bool `json:"override,omitempty"`
	// Signer identifies the signer by principal, key fingerprint, line and certificate.
	Signer    string    `json:"signer,omitempty"`
	ExpiresAt time.Time `json:"expiresAt,omitzero"`

	Phase OperationPhase `json:"phase"`
	// Step is the name of the current step, and StepSince is when it started.
	Step      string    `json:"step,omitempty"`
	StepSince time.Time `json:"stepSince,omitzero"`
	// Steps lists the steps started so far, in order.
	Steps []OperationStep `json:"steps,omitempty"`
	// Message describes the current activity or wait. Failure is why the operation paused,
	// and Refusal is the reason code if it was refused.
	Message diag.Message `json:"message,omitzero"`
	Failure diag.Message `json:"failure,omitzero"`
	Refusal string       `json:"refusal,omitempty"`
	// Pause numbers the pauses from 1. A resume specifies which pause it ends.
	Pause      int       `json:"pause,omitempty"`
	FirstSeen  time.Time `json:"firstSeen,omitzero"`
	AcceptedAt time.Time `json:"acceptedAt,omitzero"`
	StartedAt  time.Time `json:"startedAt,omitzero"`
	FinishedAt time.Time `json:"finishedAt,omitzero"`
	// OnceNonce is the nonce for audit/once/<digest>.json. Once reports whether that object exists
	// with this nonce.
	OnceNonce string `json:"onceNonce,omitempty"`
	Once      bool   `json:"once,omitempty"`
	// JudgedAt is when the signature was last evaluated: on acceptance, start or resume.
	// JudgedEpoch is the epoch of the writer that last verified it; a new writer verifies it again
	// before continuing.
	JudgedAt    time.Time `json:"judgedAt,omitzero"`
	JudgedEpoch uint64    `json:"judgedEpoch,omitempty"`

	// BootID is the boot that a reboot, shutdown or reset targets. Member is the hex etcd member
	// ID, Evacuation is the drain progress, and Sent counts the intents per action.
	BootID     string         `json:"bootID,omitempty"`
	Member     string         `json:"member,omitempty"`
	Evacuation *Evacuation    `json:"evacuation,omitempty"`
	Sent       map[string]int `json:"sent,omitempty"`
	// Answer is the response to the last call that had no effect and can be retried.
	Answer diag.Message `json:"answer,omitzero"`
	// SilentSince is when the machine stopped responding, and Heartbeat is its last Kubernetes
	// heartbeat at that time. Left means that it was removed from etcd and is no longer a desired
	// member.
	SilentSince time.Time `json:"silentSince,omitzero"`
	Heartbeat   time.Time `json:"heartbeat,omitzero"`
	Left        bool      `json:"left,omitempty"`
	// Unchanged is set while it is paused without having changed a machine. It then blocks no other
	// operation.
	Unchanged bool `json:"unchanged,omitempty"`
	// Marked is set once the restore marker is written. The operation then keeps the cluster lock,
	// even while paused.
	Marked bool `json:"marked,omitempty"`
	// Undo is the effect of cancelling a restore after its marker is written.
	// Cancelling is set while a signed cancel is in progress.
	Undo       Undo `json:"undo,omitempty"`
	Cancelling bool `json:"cancelling,omitempty"`
	// WayOut is the command that finishes the restore manually, once the marker is written.
	WayOut string `json:"wayOut,omitempty"`
	// Reinstall is set if the machine of an upgrade already showed its target.
	Reinstall bool `json:"reinstall,omitempty"`
	// Shutdown is the progress of a cluster shutdown. It is cleared when the operation ends.
	Shutdown *ClusterShutdown `json:"shutdown,omitempty"`
	// QueuedBoots has the boots, by machine, that a shutdown found when it was accepted.
	QueuedBoots map[string]QueuedBoot `json:"queuedBoots,omitempty"`
}

// Undo is what a cancel would do to a restore.
type Undo string

// Effects of a cancel.
const (
	// UndoNothing means that the restore cannot be cancelled at this point.
	UndoNothing Undo = ""
	// UndoRejoin means that no data is lost yet, and the members that left the old etcd rejoin it.
	UndoRejoin Undo = "rejoin"
	// UndoEnd means that etcd has recovered, and normal reconciliation handles the remaining joins.
	UndoEnd Undo = "end"
)

// QueuedBoot is the boot of a machine that a waiting shutdown is meant for.
type QueuedBoot struct {
	// BootID is empty from a restart by other work until the new boot is seen.
	BootID string `json:"bootID,omitempty"`
	// Restarted is set if other work has caused that boot. Any later one, as after a power cut, is not excused.
	Restarted bool `json:"restarted,omitempty"`
}

// LockHolder is the holder of the cluster lock while the operation has it.
func (op *OperationState) LockHolder() string {
	return "operation:" + op.Digest[:min(12, len(op.Digest))]
}

// OperationStep records when a step of an operation started.
type OperationStep struct {
	Name string    `json:"name"`
	At   time.Time `json:"at"`
}

// LeftCordon is a cordon that Ichor set for a rollout that has ended. The node is uncordoned as
// soon as possible.
type LeftCordon struct {
	Machine string `json:"machine"`
	Evacuation
}

// Evacuation is the progress of draining a machine for an operation or rollout.
type Evacuation struct {
	// Node and NodeUID identify the Kubernetes Node.
	Node    string `json:"node"`
	NodeUID string `json:"nodeUID"`
	// Owner is recorded in the cordon annotation. The Node is uncordoned only if it matches.
	Owner string `json:"owner"`
	// Since is when the drain started. Cordoned means that the cordon was requested, and Drained
	// that no pods remain to evict. Undrained is the reason for proceeding without a drain.
	Since     time.Time    `json:"since"`
	Cordoned  bool         `json:"cordoned,omitempty"`
	Drained   bool         `json:"drained,omitempty"`
	Undrained diag.Message `json:"undrained,omitzero"`
	// Skipped is why a Node that exists was not drained. Unlike after Undrained, it must become
	// Ready again.
	Skipped diag.Message `json:"skipped,omitzero"`
	// Lifted means that the Node was uncordoned, or that Ichor never owned the cordon.
	Lifted bool `json:"lifted,omitempty"`
}
