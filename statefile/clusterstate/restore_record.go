package clusterstate

import "time"

// RestoreRecord describes a finished restore.
type RestoreRecord struct {
	// At is when it ended, Snapshot what it restored, Target the machine that recovered.
	At       time.Time `json:"at"`
	Snapshot string    `json:"snapshot"`
	Target   string    `json:"target"`
	// Backup is the TalosEtcdBackup whose destination still holds Pinned, the snapshot copy that
	// the restore used. Both are empty if there is no such copy.
	Backup string `json:"backup,omitempty"`
	Pinned string `json:"pinned,omitempty"`
}
