package core

import (
	"time"

	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// BackupOrder is a snapshot that an operation asks for; the keeper of the cluster's backups takes it.
type BackupOrder struct {
	Backup string
	// Digest is the operation's.
	Digest string
	At     time.Time
}

// RecordBackupOrder puts a snapshot that is asked for where the keeper of the backups finds it; errStale where another one is asked for.
func RecordBackupOrder(o BackupOrder, s *statefile.State) error {
	memory := s.Backups[o.Backup]
	if memory == nil {
		if s.Backups == nil {
			s.Backups = map[string]*statefile.BackupState{}
		}
		memory = &statefile.BackupState{}
		s.Backups[o.Backup] = memory
	}
	if r := memory.Request; r != nil && r.Done.IsZero() {
		return ErrStale
	}
	memory.Request = &statefile.BackupRequest{Digest: o.Digest, At: o.At}
	return nil
}

// RestoreOrder asks for the next step of a restore, whose marker says how far it is. The rest says how it begins.
type RestoreOrder struct {
	// Digest is the operation's, Pause the number of its pauses so far.
	Digest string
	Pause  int
	Spec   schema.RestoreOperation
	// Marked says that the marker was written: then it is gone on from, and nothing is begun anew.
	Marked bool
	// Refuse says why no restore may begin now: one whose marker stands already is gone on with all the same. Empty where one may.
	Refuse string
	// Cancel says that a person had it cancelled.
	Cancel bool
	// Machines are the control planes. Target recovers. Holder keeps the old etcd until the others left it; empty where all are wiped.
	Machines       []recovery.Machine
	Target, Holder string
	// Workers are the other machines whose kubelets live through it.
	Workers []recovery.Machine
	// Own is the control plane that the agent runs on; empty where it is none of them.
	Own string
	// Watch only asks whether a paused restore was finished by hand.
	Watch bool
}

// RestoreView is what the last step of a restore left in this process.
type RestoreView struct {
	Digest string
	Pause  int
	// Marked says that the marker is written, Done that its restore is over.
	Marked, Done bool
	// Undo is what a cancel would do; Cancelled says that it was one that ended it. Cordons are those that it could not lift, by machine.
	Undo recovery.Undo
	// Restored is set once a restore that replaced the etcd is over.
	Restored  *statefile.RestoreRecord
	Cancelled bool
	Cordons   map[string]statefile.Evacuation
	// Step is the marker's phase, Say what is done or waited for.
	Step, Say string
	// Problem is why it can't go on by itself, with the way out.
	Problem string
}
