package ops

import (
	"fmt"
	"slices"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

const stepRequested = "snapshot"

func (s Situation) backup() *schema.TalosEtcdBackup {
	for _, b := range s.In.Cluster.Backups {
		if b.Metadata.Name == s.Spec.EtcdBackup.BackupRef.Name {
			return b
		}
	}
	return nil
}

// refuseBackup requires a backup that exists and is not suspended.
func refuseBackup(s Situation) (refuse, wait string) {
	name := s.Spec.EtcdBackup.BackupRef.Name
	b := s.backup()
	switch {
	case b == nil:
		return fmt.Sprintf("there is no TalosEtcdBackup %s in the revision that is acted on (%.12s), or this agent takes no backups", name, s.In.Cluster.Commit), ""
	case b.Spec.Suspend:
		return fmt.Sprintf("the backup %s is suspended; set spec.suspend: false, and resume this operation", name), ""
	}
	return "", ""
}

// nextBackup requests one snapshot and waits for the result. Only a resume retries it.
func nextBackup(s Situation) move {
	name := s.Spec.EtcdBackup.BackupRef.Name
	var request *statefile.BackupRequest
	memory := s.In.State.Backups[name]
	if memory != nil {
		request = memory.Request
	}
	mine := request != nil && request.Digest == s.Op.Digest
	asked := s.Op.Sent[stepRequested] > s.Op.Pause // since the last resume
	m := move{Step: stepRequested}
	switch {
	case mine && request.Started.IsZero() && request.Done.IsZero():
		m.Wait = fmt.Sprintf("a snapshot is asked for, and the backup %s has not begun it yet", name)
		if !memory.Ready.Status && memory.Ready.Message != "" {
			m.Wait += ": " + memory.Ready.Message
		}
	case mine && request.Done.IsZero():
		m.Wait = fmt.Sprintf("the backup %s takes and stores the snapshot", name)
	case mine && request.Stored():
		m.Done = fmt.Sprintf("the backup %s %s", name, request.Outcome)
	case mine && asked:
		m.Pause = fmt.Sprintf("no snapshot was stored; the backup %s says: %s", name, request.Outcome)
	case asked:
		m.Pause = fmt.Sprintf("what became of the snapshot is not known, since the backup %s was asked for another one meanwhile; look at ichor backup list", name)
	case request != nil && request.Done.IsZero(), slices.ContainsFunc(s.Plan.Backups, func(o core.BackupOrder) bool { return o.Backup == name }):
		m.Wait = fmt.Sprintf("the backup %s takes another snapshot that was asked for", name)
	default:
		s.ask(name)
		m.Wait = fmt.Sprintf("a snapshot is asked for of the backup %s", name)
	}
	return m
}

// ask adds the request to the plan. It is stored atomically with the count in Sent.
func (s Situation) ask(name string) {
	if s.Op.Sent == nil {
		s.Op.Sent = map[string]int{}
	}
	s.Op.Sent[stepRequested] = s.Op.Pause + 1
	s.Plan.Backups = append(s.Plan.Backups, core.BackupOrder{Backup: name, Digest: s.Op.Digest, At: operationTime(s.Decision)})
}

func describeBackup(d *description) {
	name := d.spec.EtcdBackup.BackupRef.Name
	where := ""
	for _, b := range d.cluster.Backups {
		if b.Metadata.Name != name {
			continue
		}
		if s3 := b.Spec.Destination.S3; s3 != nil {
			where = fmt.Sprintf(" to s3://%s/%s", s3.Bucket, s3.Prefix)
		}
		if b.Spec.Suspend {
			d.block("the backup %s is suspended and takes no snapshots; set spec.suspend: false in %s", name, b.Source.File)
		}
	}
	d.step("a snapshot is taken from a healthy control plane, a follower before the leader, and its digest is checked")
	d.step("it is sealed and uploaded%s, and then the retention of %s is applied", where, name)
	d.warn("it is asked for once, whether it succeeds or not; the schedule counts from it")
}
