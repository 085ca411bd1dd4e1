package ops

import (
	"maps"
	"slices"
	"time"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// snapshotOfNow stores the data that the restore replaces, so that it can be undone: a snapshot if
// etcd responds, and otherwise a copy of a survivor's database.
func (s Situation) snapshotOfNow() move {
	switch {
	case pastMarker(s.Op) && s.backupSeesMarker(): // It holds all requests. The marker says whose it is.
		return move{Done: diag.New("the restore has begun")}
	case !s.Etcd.Known && len(steps.Survivors(s.Decision)) == 0:
		return move{Done: diag.New("no control plane has etcd data to keep")}
	case !s.Etcd.Known && s.backupIsSuspended() && !s.Spec.EtcdRestore.RequireCopy:
		return move{Done: diag.New("the backup is suspended")}
	case s.preRestoreExpired():
		s.ask(s.Spec.EtcdRestore.BackupRef.Name)
		return move{Step: StepPreparing, Wait: diag.New("the pre-restore snapshot is no longer current; requesting another")}
	case s.Etcd.Known:
		return s.storePreRestore()
	}
	return s.copySurvivor()
}

func (s Situation) backupSeesMarker() bool {
	memory := s.Next.Backups[s.Spec.EtcdRestore.BackupRef.Name]
	return memory != nil && memory.SeesRestore
}

// preRestoreExpired reports whether an earlier process took the pre-restore snapshot. etcd may have
// accepted writes since that one stopped.
func (s Situation) preRestoreExpired() bool {
	r := s.preRestoreRequest()
	return r != nil && r.Stored && r.Done.Before(s.Next.Writer.Since.Truncate(time.Second))
}

// copySurvivor pauses the restore if its copy is missing or incomplete, unless the signer allows that.
func (s Situation) copySurvivor() move {
	spec, request := s.Spec.EtcdRestore, s.preRestoreRequest()
	if request != nil && len(request.Survivors) == 0 && !request.Done.IsZero() && !request.Stored {
		s.ask(spec.BackupRef.Name)
		return move{Step: StepPreparing, Wait: diag.New("etcd stopped before it provided a snapshot; requesting a copy of its database")}
	}
	m := s.storePreRestore()
	if m.Done != diag.None && request.Unread != diag.None {
		m = move{Step: StepPreparing, Pause: unchanged(m.Done)}
	}
	if m.Pause == diag.None {
		return m
	}
	nothingIntact := request != nil && request.Unusable
	if spec.AcceptNoCopy || nothingIntact && !spec.RequireCopy {
		return move{Done: m.Pause}
	}
	m.Pause = m.Pause.With(
		remedy.Do("fix the cause").Then(remedy.Resume),
		remedy.Cancel.Then(withoutCopy(spec)).When("to lose that data"),
	)
	return m
}

func (s Situation) backupIsSuspended() bool {
	return IsSuspended(s.In.Cluster, s.Spec.EtcdRestore.BackupRef.Name)
}

func IsSuspended(cluster core.Cluster, name string) bool {
	return slices.ContainsFunc(cluster.Backups, func(b *schema.TalosEtcdBackup) bool { return b.Metadata.Name == name && b.Spec.Suspend })
}

// storePreRestore requests the pre-restore snapshot, and waits for it.
func (s Situation) storePreRestore() move {
	name := s.Spec.EtcdRestore.BackupRef.Name
	s.Spec.EtcdBackup = &schema.EtcdBackupOperation{BackupRef: s.Spec.EtcdRestore.BackupRef}
	m := nextBackup(s)
	m.Step = StepPreparing
	if m.Pause != diag.None {
		m.Pause = diag.Newf("%scannot take the pre-restore snapshot: %s", NothingChanged, m.Pause)
	}
	overdue := s.Op.Step == StepPreparing && s.Since() >= s.In.Timing.Patience
	if !overdue || m.Done != diag.None {
		return m
	}
	if s.backupSeesMarker() {
		m.Pause = unchanged(diag.Newf("backup %s cannot store a snapshot, because its destination has the marker of another restore", name).With(
			remedy.Do("check who can write to the bucket").When("if no operation of the cluster created it"),
			remedy.Run("ichor restore --recover-cluster").As("finish it").When("if it belongs to this cluster"),
		))
	} else if hold := steps.BackupHold(s.Next, *s.In); hold.Reason != "" && !s.Etcd.Known {
		m.Pause = unchanged(diag.Newf("backup %s cannot store a copy of the etcd database: %s", name, hold.Message))
	}
	return m
}

// withoutCopy returns the command that signs the same restore without requiring a copy.
func withoutCopy(spec *schema.RestoreOperation) remedy.Remedy {
	command := remedy.Run("ichor restore --live --cluster CLUSTER --backup %s --snapshot %s --accept-no-copy", spec.BackupRef.Name, spec.Snapshot.Name)
	for _, name := range slices.Sorted(maps.Keys(spec.Without)) {
		command = command.Flag("--without %s", name)
	}
	if spec.AcceptOlder {
		command = command.Flag("--accept-older")
	}
	if spec.AcceptUnlisted {
		command = command.Flag("--accept-unlisted")
	}
	return command
}

// preRestoreRequest returns the restore's request to its backup, or nil.
func (s Situation) preRestoreRequest() *clusterstate.BackupRequest {
	memory := s.In.State.Backups[s.Spec.EtcdRestore.BackupRef.Name]
	if memory == nil || memory.Request == nil || memory.Request.Digest != s.Op.Digest {
		return nil
	}
	return memory.Request
}

// copyRequested reports whether the restore has stopped waiting for etcd since its last resume.
func (s Situation) copyRequested() bool {
	r := s.preRestoreRequest()
	return r != nil && len(r.Survivors) > 0 && s.Op.Sent[stepRequested] > s.Op.Pause
}

// copyNote tells at the end of a restore what became of the data that it replaced.
func (s Situation) copyNote() diag.Message {
	r := s.preRestoreRequest()
	if r == nil {
		return diag.None
	}
	for _, snapshot := range s.In.State.Backups[s.Spec.EtcdRestore.BackupRef.Name].Available() {
		if snapshot.PreRestore && !snapshot.Time.Before(s.Op.StartedAt.Truncate(time.Second)) {
			return diag.New("; " + backup.ReplacedNote(snapshot.Name, snapshot.Time))
		}
	}
	if len(r.Survivors) == 0 {
		return diag.None
	}
	why := diag.New("its backup did not start in time")
	if !r.Done.IsZero() && !r.Stored {
		why = r.Outcome
	}
	return diag.Newf("; the replaced database was not kept (%s)", why)
}
