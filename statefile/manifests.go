package statefile

import (
	"time"
)

// ManifestSync is a pending sync of the bootstrap manifests, or what the last one left alone.
type ManifestSync struct {
	// Requested is set until the sync has succeeded.
	Requested time.Time `json:"requested,omitzero"`
	// Unsynced lists leftovers and skipped objects, while the cluster's acknowledgement annotation
	// equals Acknowledged.
	Unsynced     string `json:"unsynced,omitempty"`
	Acknowledged string `json:"acknowledged,omitempty"`
}

// Pending reports whether a sync is due. m may be nil.
func (m *ManifestSync) Pending() bool { return m != nil && !m.Requested.IsZero() }
