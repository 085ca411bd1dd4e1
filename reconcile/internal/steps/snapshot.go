package steps

import (
	"cmp"
	"fmt"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// ActiveBackup returns the backup that takes snapshots around risky changes, or nil.
func ActiveBackup(c core.Cluster) *schema.TalosEtcdBackup {
	for _, b := range c.Backups {
		if !b.Spec.Suspend {
			return b
		}
	}
	return nil
}

// AwaitSnapshot requests a snapshot under a key, and is done once that is stored. After a failure it
// is stuck for a while and then requests another.
func AwaitSnapshot(d *Decision, backup, key string) Progress {
	memory := cmp.Or(d.In.State.Backups[backup], &statefile.BackupState{})
	failed := func(why string) Progress { return Progress{Stuck: cmp.Or(why, "it has not started")} }
	if hold := BackupHold(d.In.Cluster, d.Next, *d.In); hold.Reason != "" {
		return failed(hold.Message)
	}
	switch r := memory.Request; {
	case r != nil && r.Done.IsZero():
		if r.Started.IsZero() && d.In.Now.Sub(r.At) >= d.In.Timing.ComeBack {
			return failed(memory.Ready.Message)
		}
	case r != nil && r.Digest == key && r.Stored():
		return Progress{}
	case r != nil && r.Digest == key && d.In.Now.Sub(r.Done).Abs() < d.In.Timing.ComeBack:
		return failed(r.Outcome)
	case len(d.Plan.Backups) == 0:
		d.Plan.Backups = []core.BackupOrder{{Backup: backup, Digest: key, At: d.In.Timestamp()}}
	}
	return Progress{Wait: fmt.Sprintf("taking a snapshot (backup %s)", backup)}
}
