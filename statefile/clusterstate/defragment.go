package clusterstate

import "time"

// Defragmentation tracks the schedule in spec.etcd.defragment. It is nil without one.
type Defragmentation struct {
	// After is when the schedule was first seen or its last run ended. The next run is due at the
	// first scheduled time after it.
	After time.Time `json:"after"`
	// Sent lists the machines that the current run has sent a defragmentation to.
	Sent []string `json:"sent,omitempty"`
	// Forfeits counts the requests of the current run to transfer leadership.
	Forfeits int `json:"forfeits,omitempty"`
}
