package clusterstate

import (
	"slices"
	"time"

	"ichor.maesh.dev/problem/diag"
)

// BackupState is the persisted state of a TalosEtcdBackup.
type BackupState struct {
	Ready Readiness `json:"ready"`
	// SeesRestore is set while the destination has the marker of an unfinished restore.
	SeesRestore bool `json:"seesRestore,omitempty"`
	// Destination is where the snapshots are, without credentials.
	Destination string `json:"destination,omitempty"`
	// LastAttempt is when the last attempt started, regardless of its outcome.
	LastAttempt time.Time `json:"lastAttempt,omitzero"`
	// AfterRestore is the time of the last restore or rebuild, as of the last attempt. A snapshot is
	// due when that changes.
	AfterRestore time.Time `json:"afterRestore,omitzero"`
	// LastSuccess is the start time of the newest usable snapshot at the destination.
	LastSuccess time.Time `json:"lastSuccess,omitzero"`
	// LastReason and LastError describe the failure of the last attempt, if it failed.
	LastReason string       `json:"lastReason,omitempty"`
	LastError  diag.Message `json:"lastError,omitzero"`
	// Failures counts the attempts that failed.
	Failures int `json:"failures,omitempty"`
	// LastDuration is the duration of the last successful attempt, in time.Duration format.
	LastDuration string `json:"lastDuration,omitempty"`
	// Attempt is the attempt in progress. It is persisted before any node is called.
	Attempt *BackupAttempt `json:"attempt,omitempty"`
	Request *BackupRequest `json:"request,omitempty"`
	// LastPrune is when pruning last finished, and PruneProblem describes any failure.
	LastPrune    time.Time    `json:"lastPrune,omitzero"`
	PruneProblem diag.Message `json:"pruneProblem,omitzero"`
	// LastDrillAttempt is when the last drill (restore test) started. Drilling is the snapshot
	// under test, and DrillProblem is why the last drill could not run.
	LastDrillAttempt time.Time    `json:"lastDrillAttempt,omitzero"`
	Drilling         string       `json:"drilling,omitempty"`
	DrillProblem     diag.Message `json:"drillProblem,omitzero"`
	// Drill is the newest drill.
	Drill *BackupDrill `json:"drill,omitempty"`
	// Snapshots lists up to [MaxSnapshots] known snapshots, newest first.
	Snapshots []BackupSnapshot `json:"snapshots,omitempty"`
}

// MaxSnapshots is the maximum number of snapshots that the state records per backup.
const MaxSnapshots = 500

// BackupAttempt is an attempt to take a snapshot and store it.
type BackupAttempt struct {
	At     time.Time `json:"at"`
	Writer Writer    `json:"writer"`
	// Destination is where the snapshot is uploaded.
	Destination string `json:"destination,omitempty"`
	// Request is the digest of the request that triggered the attempt.
	Request string `json:"request,omitempty"`
	// Retake is set if the attempt repeats one that was interrupted.
	Retake bool `json:"retake,omitempty"`
	// Snapshot describes the object to store. It is persisted before the upload.
	Snapshot *StoredSnapshot `json:"snapshot,omitempty"`
	// Problem is an upload error that left it unknown whether the snapshot was stored.
	Problem diag.Message `json:"problem,omitzero"`
	Reason  string       `json:"reason,omitempty"`
}

// StoredSnapshot describes a snapshot object. It mirrors the entry in the backup index.
type StoredSnapshot struct {
	Name              string      `json:"name"`
	Time              time.Time   `json:"time"`
	SHA256            string      `json:"sha256"`
	SealedSize        int64       `json:"sealedSize"`
	Size              int64       `json:"size"`
	Revision          int64       `json:"revision"`
	Member            string      `json:"member,omitempty"`
	TalosVersion      string      `json:"talosVersion,omitempty"`
	KubernetesVersion string      `json:"kubernetesVersion,omitempty"`
	PreRestore        bool        `json:"preRestore,omitempty"`
	PreUpgrade        bool        `json:"preUpgrade,omitempty"`
	Requested         bool        `json:"requested,omitempty"`
	Copied            bool        `json:"copied,omitempty"`
	CAs               SnapshotCAs `json:"cas,omitzero"`
}

// BackupRequest is a request for a snapshot. It is handled once.
type BackupRequest struct {
	// Digest identifies the source of the request.
	Digest  string    `json:"digest"`
	At      time.Time `json:"at"`
	Started time.Time `json:"started,omitzero"`
	Done    time.Time `json:"done,omitzero"`
	// Survivors names the control planes whose databases are copied if etcd provides no snapshot.
	Survivors []string `json:"survivors,omitempty"`
	// Unread describes the survivors that could not be copied, although another one was.
	Unread diag.Message `json:"unread,omitzero"`
	// Unusable is set if every survivor's database was damaged, or older than the last snapshot. The next snapshot clears it.
	Unusable bool `json:"unusable,omitempty"`
	// PreUpgrade is set if an upgrade waits for the snapshot.
	PreUpgrade bool `json:"preUpgrade,omitempty"`
	// Stored is set if the request has ended with a stored snapshot.
	Stored bool `json:"stored,omitempty"`
	// Outcome describes the result. It is empty until Done is set.
	Outcome diag.Message `json:"outcome,omitzero"`
}

// BackupDrill is the result of restoring a snapshot into a temporary etcd.
type BackupDrill struct {
	Snapshot  string           `json:"snapshot"`
	At        time.Time        `json:"at"`
	Passed    bool             `json:"passed"`
	Problem   diag.Message     `json:"problem,omitzero"`
	Keys      int64            `json:"keys,omitempty"`
	Revision  int64            `json:"revision,omitempty"`
	Resources map[string]int64 `json:"resources,omitempty"`
}

// BackupSnapshot is a stored snapshot.
type BackupSnapshot struct {
	Name     string    `json:"name"`
	Time     time.Time `json:"time"`
	Size     int64     `json:"size"`
	Revision int64     `json:"revision"`
	// PreRestore marks the safety snapshot of a restore.
	PreRestore bool `json:"preRestore,omitempty"`
	// Requested marks a snapshot that a person asked for.
	Requested bool        `json:"requested,omitempty"`
	Drill     DrillResult `json:"drill,omitempty"`
	// Missing means that the object is gone from the bucket or has changed. Lost means that the
	// index no longer lists it although it was not pruned.
	Missing bool `json:"missing,omitempty"`
	Lost    bool `json:"lost,omitempty"`
	// Deleting is set during pruning, so that the snapshot is not reported as lost.
	Deleting bool `json:"deleting,omitempty"`
}

// DrillResult is the result of a snapshot's last drill.
type DrillResult string

// The results.
const (
	NotDrilled  DrillResult = ""
	DrillPassed DrillResult = "passed"
	DrillFailed DrillResult = "failed"
)

// Available returns the snapshots that the destination holds, newest first.
func (b *BackupState) Available() []BackupSnapshot {
	return slices.DeleteFunc(slices.Clone(b.Snapshots), func(s BackupSnapshot) bool { return s.Missing || s.Lost || s.Deleting })
}

// SurvivorsUnusable reports whether the last request found no database worth restoring, and no
// snapshot has been stored since. b may be nil.
func (b *BackupState) SurvivorsUnusable() bool {
	return b != nil && b.Request != nil && b.Request.Unusable
}
