package status

import (
	"fmt"
	"slices"
	"time"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/schema"
)

// snapshotProblem returns the problem of a backup that is failing or overdue, or nil.
func (c *ClusterStatus) snapshotProblem(b BackupStatus) *Problem {
	info, stale := reason.Backup.Of(b.Reason), reason.Backup.Of("Stale")
	// DrillFailed implies that snapshots succeed, and any other reason would hide the drill.
	succeeded := b.Ready || b.Reason == "DrillFailed"
	failing := !succeeded && b.Reason != "" && info.Severity >= reason.Fault
	since, overdue := c.overdueSince(b)
	if !failing && !overdue {
		return nil
	}
	p := &Problem{ID: BackupID(b.Name), Kind: KindBackup, Severity: info.Severity, Reason: b.Reason,
		Title: fmt.Sprintf("backup %s is failing", b.Name), Cause: b.Message,
		Subject: Subject{SubjectBackup, b.Name}, Remedies: info.Remedies, Since: OptionalTime(b.since)}
	if overdue || b.Reason == stale.Name {
		p.Title = fmt.Sprintf("backup %s is overdue", b.Name)
		p.Severity = stale.Severity
	}
	if failing {
		return p
	}
	p.Reason = stale.Name
	p.Since = OptionalTime(since)
	p.Cause = "the newest snapshot, from " + b.LastSuccess + ", is older than 2.5 intervals"
	switch {
	case succeeded:
		p.Remedies = stale.Remedies
	case b.Reason == "RestoreInProgress":
		p.Cause += ": " + b.Message
		p.Remedies = []remedy.Remedy{remedy.Do("let the restore finish"), remedy.Run("ichor restore --recover-cluster").When("if nothing continues it")}
	default:
		p.Cause += ": " + b.Message
		p.Remedies = []remedy.Remedy{remedy.Do("follow the status of the cluster")}
	}
	return p
}

const reasonNoBackup = "NoBackup"

// missingBackup returns the warning that a cluster has no backup. A suspended one says that this is intended.
func (c *ClusterStatus) missingBackup() []Problem {
	if !c.lacksBackup {
		return nil
	}
	info := reason.Status.Of(reasonNoBackup)
	return []Problem{{ID: info.Name, Kind: KindBackup, Severity: info.Severity, Reason: info.Name, Title: "the cluster has no backup",
		Cause: "Git declares no TalosEtcdBackup for it, so a lost etcd cannot be restored", Remedies: info.Remedies}}
}

// neverOverdue are the reasons for which this agent owes no snapshot: the user has stopped the backup or
// etcd, or another instance takes them.
var neverOverdue = []string{"Suspended", "ShutDown", "WaitingForEtcd", "ManagedElsewhere"}

// overdueSince reports whether an agent's newest snapshot is too old. The backup's own reason does not
// show that while it is held, has another fault, or is busy with a slow upload.
func (c *ClusterStatus) overdueSince(b BackupStatus) (since time.Time, overdue bool) {
	now, known := c.now()
	if !known || c.Runner == remedy.NoAgent || slices.Contains(neverOverdue, b.Reason) {
		return time.Time{}, false
	}
	since, scheduled := b.staleAt()
	return since, scheduled && !now.Before(since)
}

// staleAt returns when the newest snapshot becomes too old, or false if it never does.
func (b BackupStatus) staleAt() (time.Time, bool) {
	if b.Suspended || b.LastSuccess == "" {
		return time.Time{}, false
	}
	schedule, err := backup.ParseSchedule(b.Schedule)
	if err != nil {
		return time.Time{}, false
	}
	at := schedule.StaleAt(ParseTime(b.LastSuccess))
	return at, !at.IsZero()
}

// AddSchedules gives the backups of a bare state the schedules in Git, so that an overdue one is noticed.
func AddSchedules(c *ClusterStatus, backups []*schema.TalosEtcdBackup) {
	for n := range c.Backups {
		for _, b := range backups {
			if b.Metadata.Name == c.Backups[n].Name {
				c.Backups[n].Schedule = b.Spec.Cron()
				c.Backups[n].Suspended = b.Spec.Suspend
			}
		}
	}
}
