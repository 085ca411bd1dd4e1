package clusterstate

import (
	"time"

	"ichor.maesh.dev/problem/diag"
)

// RotationPhase is a phase of a CA rotation.
type RotationPhase string

// The phases, in order. Only a rotation of the Kubernetes CA restarts pods.
const (
	RotationAccept  RotationPhase = "accept"
	RotationIssue   RotationPhase = "issue"
	RotationRestart RotationPhase = "restart"
	RotationDrop    RotationPhase = "drop"
	RotationDone    RotationPhase = "done"
)

// CARotation is the progress of a CA rotation.
type CARotation struct {
	// Authority is "talos", "kubernetes" or "etcd". From and To are the fingerprints of the two CAs.
	Authority string `json:"authority"`
	From      string `json:"from"`
	To        string `json:"to"`
	// Operation is the digest of the operation that drives the rotation. It is empty if the rotation
	// was found on the machines, as after a lost state.
	Operation string        `json:"operation,omitempty"`
	Phase     RotationPhase `json:"phase"`
	// Proved lists the machines that have completed the phase, sorted by name.
	Proved []string `json:"proved,omitempty"`
	// Machine is being changed. Since is when its turn, or else the phase, began.
	Machine string    `json:"machine,omitempty"`
	Since   time.Time `json:"since"`
	// Kubelet identifies the run of the machine's kubelet that the change must end. For the etcd CA, it is
	// that of the API server.
	Kubelet string `json:"kubelet,omitempty"`
	// Failure is why the last call to Machine failed, in the part of a rotation that cannot pause.
	Failure diag.Message `json:"failure,omitzero"`
	// OlderPods describes the pods that may still trust only the old Kubernetes CA.
	OlderPods diag.Message `json:"olderPods,omitzero"`
}
