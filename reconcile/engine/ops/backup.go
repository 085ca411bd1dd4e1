package ops

import (
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

const stepRequested = "snapshot"

func (s Situation) backup() *schema.TalosEtcdBackup {
	return xslices.First(s.In.Cluster.Backups, func(b *schema.TalosEtcdBackup) bool {
		return b.Metadata.Name == s.Spec.EtcdBackup.BackupRef.Name
	})
}

// RunBackups is [Run] for a paused cluster. Only signed backups and the return from a cluster shutdown
// proceed, because they change no machine.
func RunBackups(d *steps.Decision) {
	runMatching(d, func(op *clusterstate.OperationState) bool {
		return op.Kind == string(schema.OperationEtcdBackup) || core.IsClusterShutdown(op) && op.Phase == clusterstate.OperationShutDown
	})
}

// refuseBackup requires a backup that exists and is not suspended.
func refuseBackup(s Situation) (refuse, wait diag.Message) {
	name := s.Spec.EtcdBackup.BackupRef.Name
	b := s.backup()
	switch {
	case b == nil:
		return diag.Newf("TalosEtcdBackup %s is not in the applied revision (%.12s), or backups are disabled on this agent", name, s.In.Cluster.Commit), diag.None
	case b.Spec.Suspend:
		return diag.Newf("backup %s is suspended", name).With(remedy.Edit("set spec.suspend: false").Then(remedy.Resume)), diag.None
	}
	if other := steps.Elsewhere(s.Next); other != "" { // It stays pending, so that it can be cancelled.
		return diag.None, diag.Newf("%s is managed by another Ichor instance, so this one takes no snapshots", other).
			With(remedy.UseOtherState, remedy.Run("ichor node adopt %s", other).As("take it over"))
	}
	return diag.None, diag.None
}

// nextBackup requests one snapshot and waits for the result. Only a resume retries it.
func nextBackup(s Situation) move {
	name := s.Spec.EtcdBackup.BackupRef.Name
	var request *clusterstate.BackupRequest
	memory := s.In.State.Backups[name]
	if memory != nil {
		request = memory.Request
	}
	mine := request != nil && request.Digest == s.Op.Digest
	asked := s.Op.Sent[stepRequested] > s.Op.Pause // since the last resume
	m := move{Step: stepRequested}
	switch {
	case mine && request.Started.IsZero() && request.Done.IsZero():
		m.Wait = memory.Ready.Explain(diag.Newf("waiting for backup %s to start the snapshot", name))
	case mine && request.Done.IsZero():
		m.Wait = diag.Newf("taking and uploading a snapshot (backup %s)", name)
		if len(request.Survivors) > 0 {
			m.Wait = diag.Newf("copying, drilling and uploading the etcd database of %s (backup %s)", strings.Join(request.Survivors, ","), name)
		}
	case mine && asked && request.Stored:
		m.Done = diag.Newf("backup %s %s", name, request.Outcome)
		if request.Unread != diag.None {
			m.Done = diag.Newf("%s, which may not be the newest data: %s", m.Done, request.Unread)
		}
	case mine && asked:
		m.Pause = diag.Newf("backup %s did not store a snapshot: %s", name, request.Outcome)
	case asked:
		m.Pause = diag.Newf("the result of the snapshot is unknown, because backup %s has since received another request", name).
			With(remedy.Run("ichor backup list").As("look for the snapshot").Then(remedy.Cancel))
	case request != nil && request.Done.IsZero(), slices.ContainsFunc(s.Plan.Backups, func(o core.BackupOrder) bool { return o.Backup == name }):
		m.Wait = diag.Newf("waiting for backup %s to finish another requested snapshot", name)
	default:
		s.ask(name)
		m.Wait = diag.Newf("requesting a snapshot (backup %s)", name)
	}
	return m
}

// ask adds the request to the plan. It is stored atomically with the count in Sent.
func (s Situation) ask(name string) {
	if s.Op.Sent == nil {
		s.Op.Sent = map[string]int{}
	}
	s.Op.Sent[stepRequested] = s.Op.Pause + 1
	survivors := steps.Survivors(s.Decision)
	s.Plan.Backups = append(s.Plan.Backups, core.BackupOrder{Backup: name, Digest: s.Op.Digest, At: OperationTime(s.Decision), Survivors: survivors})
}

// nextSignedBackup offers the last snapshot if the remaining data turns out to be of no use.
func nextSignedBackup(s Situation) move {
	m := nextBackup(s)
	memory := s.In.State.Backups[s.Spec.EtcdBackup.BackupRef.Name]
	if m.Pause != diag.None && (memory.SurvivorsUnusable() || s.Etcd.NeedsRestore()) {
		m.Pause = m.Pause.With(steps.RestoreRemedy(s.Decision))
	}
	return m
}

// lateBackup ends a failed backup once a later attempt has stored a snapshot.
func lateBackup(s Situation) diag.Message {
	name := s.Spec.EtcdBackup.BackupRef.Name
	memory := s.In.State.Backups[name]
	if memory == nil || memory.LastError != diag.None || memory.LastSuccess.Before(s.Op.StartedAt.Truncate(time.Second)) {
		return diag.None
	}
	return diag.Newf("backup %s has since stored %s", name, backup.ObjectName(memory.LastSuccess))
}
