package steps

import (
	"cmp"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// ActiveBackup returns the backup that takes snapshots around risky changes, or nil.
func ActiveBackup(c core.Cluster) *schema.TalosEtcdBackup {
	return xslices.First(c.Backups, func(b *schema.TalosEtcdBackup) bool { return !b.Spec.Suspend })
}

// AwaitSnapshot places an order for a snapshot, and is done once that is stored. After a failure it
// is stuck for a while and then requests another.
func AwaitSnapshot(d *Decision, order core.BackupOrder) Progress {
	memory := cmp.Or(d.In.State.Backups[order.Backup], &clusterstate.BackupState{})
	notStarted := diag.New("it has not started")
	failed := func(why diag.Message) Progress { return Progress{Stuck: cmp.Or(why, notStarted)} }
	if hold := BackupHold(d.Next, *d.In); hold.Reason != "" {
		return failed(diag.New(hold.Message))
	}
	switch snapshotPhaseOf(d.In, memory.Request, order.Digest) {
	case snapshotOverdue:
		return failed(memory.Ready.Explain(notStarted))
	case snapshotStored:
		return Progress{}
	case snapshotFailed:
		return failed(memory.Request.Outcome)
	case snapshotDue:
		if len(d.Plan.Backups) == 0 {
			order.At = d.In.Timestamp()
			d.Plan.Backups = []core.BackupOrder{order}
		}
	}
	return Progress{Wait: diag.Newf("taking a snapshot (backup %s)", order.Backup)}
}

// snapshotPhase is the phase of a snapshot that some work needs.
type snapshotPhase int

const (
	snapshotDue snapshotPhase = iota
	// snapshotPending waits for the backup's only request, which may be for other work.
	snapshotPending
	// snapshotOverdue waits for a request that has not started in time.
	snapshotOverdue
	snapshotStored
	// snapshotFailed becomes due again after a delay.
	snapshotFailed
)

func snapshotPhaseOf(in *core.Input, r *clusterstate.BackupRequest, key string) snapshotPhase {
	switch {
	case r == nil:
		return snapshotDue
	case r.Done.IsZero():
		if r.Started.IsZero() && in.Now.Sub(r.At) >= in.Timing.ComeBack {
			return snapshotOverdue
		}
		return snapshotPending
	case r.Digest != key:
		return snapshotDue
	case r.Stored:
		return snapshotStored
	case in.Now.Sub(r.Done).Abs() < in.Timing.ComeBack:
		return snapshotFailed
	}
	return snapshotDue
}
