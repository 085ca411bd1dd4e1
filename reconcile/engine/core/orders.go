package core

import (
	"time"

	"ichor.maesh.dev/kube/storage"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/recovery/restorecheck"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// BackupOrder is an operation's snapshot request to the backup controller.
type BackupOrder struct {
	Backup string
	// Digest identifies the operation.
	Digest string
	At     time.Time
	// Survivors is as in [clusterstate.BackupRequest].
	Survivors []string
	// Occasion is the change that the snapshot precedes, if an upgrade orders it.
	Occasion string
}

// RecordBackupOrder records the request in s. It returns ErrStale if another one is pending.
func RecordBackupOrder(o BackupOrder, s *clusterstate.State) error {
	memory := s.Backups[o.Backup]
	if memory == nil {
		if s.Backups == nil {
			s.Backups = map[string]*clusterstate.BackupState{}
		}
		memory = &clusterstate.BackupState{}
		s.Backups[o.Backup] = memory
	}
	if r := memory.Request; r != nil && r.Done.IsZero() {
		return ErrStale
	}
	memory.Request = &clusterstate.BackupRequest{Digest: o.Digest, At: o.At, Survivors: o.Survivors, PreUpgrade: o.Occasion != ""}
	return nil
}

// RestoreOrder requests the next step of a restore. The restore's marker tracks its progress.
type RestoreOrder struct {
	// Digest identifies the operation, and Pause counts its pauses.
	Digest string
	Pause  int
	Spec   schema.RestoreOperation
	// SignedAt is when the operation was created. RepeatAccepted is set once the operator has
	// resumed it in spite of a restore that ended since then.
	SignedAt       time.Time
	RepeatAccepted bool
	// Marked is set once the marker is written. The restore then resumes and never restarts.
	Marked bool
	// Refuse is why no restore may start, or "". One that already has a marker still continues.
	Refuse diag.Message
	// Cancel is set if a user cancelled the restore.
	Cancel bool
	// Machines are the control planes. Target recovers the snapshot. Holder keeps the old etcd
	// until the others have left it, and is "" if all are wiped.
	Machines       []recovery.Machine
	Target, Holder string
	// Releases are what the snapshot must be checked against.
	Releases restorecheck.Nodes
	// Wipes has what the restore may erase on each control plane.
	Wipes []storage.Wipe
	// Workers are the other machines, whose kubelets keep running during the restore.
	Workers []recovery.Machine
	// Own is the control plane that the agent runs on, or "".
	Own string
	// Watch only checks whether a paused restore was finished manually.
	Watch bool
}

// RestoreView is the result of the last restore step in this process.
type RestoreView struct {
	Digest string
	Pause  int
	// Marked is set once the marker is written, and Done once its restore has ended.
	Marked, Done bool
	// Undo is what cancelling would do.
	Undo clusterstate.Undo
	// Restored is set once a restore that replaced etcd has ended. Cancelled is set if a
	// cancellation ended it. Cordons holds the machines that it could not uncordon.
	Restored *clusterstate.RestoreRecord
	// RestoredSince is another restore that ended after this one was signed, and keeps it from starting.
	RestoredSince *clusterstate.RestoreRecord
	// RestoredOn is set once the restored etcd runs. Excluded are the machines that the operation leaves out.
	RestoredOn, Excluded []recovery.Machine
	Cancelled            bool
	Cordons              map[string]clusterstate.Evacuation
	// Step is the marker's phase, and Say the progress message.
	Step, Say string
	// Problem is why the restore cannot continue, with the remedy.
	Problem string
	// Diagnosis is Problem as data, if that has remedies.
	Diagnosis diag.Message
}
