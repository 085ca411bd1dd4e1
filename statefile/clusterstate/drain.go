package clusterstate

import "ichor.maesh.dev/problem/diag"

// FailedDrain counts the unsuccessful drains of a machine. It belongs to the machine, because a
// commit or a closed window ends the record of the work that needs the drain.
type FailedDrain struct {
	// Attempts counts the drains that began to evict pods and did not finish.
	Attempts int `json:"attempts,omitempty"`
	// Permitted is set from the decision to drain the machine again until that attempt ends.
	Permitted bool `json:"permitted,omitempty"`
	// Settings are those of spec.rollout.drain in the last attempt, and Epoch identifies its writer.
	Settings string `json:"settings"`
	Epoch    uint64 `json:"epoch,omitempty"`
	// Cause is why the last attempt did not finish.
	Cause diag.Message `json:"cause"`
}
