package statefile

import "time"

// RestoreRecord is a restore that is over.
type RestoreRecord struct {
	// At is when it ended, Snapshot what it restored, Target the machine that recovered.
	At       time.Time `json:"at"`
	Snapshot string    `json:"snapshot"`
	Target   string    `json:"target"`
	// Backup is the TalosEtcdBackup beside whose snapshots Pinned, the copy that it rested on, is still kept; both empty where none is.
	Backup string `json:"backup,omitempty"`
	Pinned string `json:"pinned,omitempty"`
}
