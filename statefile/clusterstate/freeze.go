package clusterstate

import (
	"time"

	"ichor.maesh.dev/problem/diag"
)

// Freeze is the freeze that applied at the last observation. Only the status reads it.
type Freeze struct {
	// Until is when changes resume, after any freezes that overlap this one.
	Until  time.Time    `json:"until"`
	Reason diag.Message `json:"reason,omitzero"`
}
