package clusterstate

import (
	"time"

	"ichor.maesh.dev/problem/diag"
)

// GateWait is the wait for the health gates before one machine is disrupted.
type GateWait struct {
	Machine string `json:"machine"`
	// Owner is "rollout", "upgrade" or the digest of an operation. Pause is that operation's pause
	// count when the wait started.
	Owner string       `json:"owner"`
	Pause int          `json:"pause,omitempty"`
	Gates []GateStatus `json:"gates,omitempty"`
	// Evicting is set while the wait needs Longhorn's replicas moved off the machine.
	Evicting bool `json:"evicting,omitempty"`
	// Interrupted is when the owner stopped waiting. It may continue soon.
	Interrupted time.Time `json:"interrupted,omitzero"`
}

// GateStatus is one gate in a GateWait.
type GateStatus struct {
	Name string `json:"name"`
	// Message is why the gate has not passed, and Since is when that began. Both are empty once it
	// has.
	Message diag.Message `json:"message,omitzero"`
	Since   time.Time    `json:"since,omitzero"`
	// OpenSince is when its condition last became true.
	OpenSince time.Time `json:"openSince,omitzero"`
	// Error is set if it cannot be evaluated, and Blocked once it has timed out.
	Error   bool `json:"error,omitempty"`
	Blocked bool `json:"blocked,omitempty"`
	// Checked is a lastChecked of Ceph's health, and Advanced is when the agent saw it advance.
	Checked  time.Time `json:"checked,omitzero"`
	Advanced time.Time `json:"advanced,omitzero"`
}

// ReplicaEviction holds the values that a Longhorn Node had before Ichor requested its eviction.
type ReplicaEviction struct {
	Machine string `json:"machine"`
	// Namespace, Node and UID identify the Longhorn Node.
	Namespace string `json:"namespace"`
	Node      string `json:"node"`
	UID       string `json:"uid"`

	AllowScheduling   bool `json:"allowScheduling"`
	EvictionRequested bool `json:"evictionRequested"`
}
