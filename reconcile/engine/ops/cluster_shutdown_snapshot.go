package ops

import (
	"slices"
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// SnapshotLimit is how long a cluster shutdown waits for its snapshot.
func SnapshotLimit(t core.Timing) time.Duration { return t.Patience * 3 / 2 }

// snapshot tries to store a snapshot. It returns a wait, or Done with a note on the outcome. It
// never pauses, because the store often loses its power or its link before the cluster does.
func (c clusterShutdown) snapshot() move {
	b := steps.ActiveBackup(c.In.Cluster)
	if b == nil {
		return withoutSnapshot(diag.New("the cluster has no active backup"))
	}
	requested := c.Op.Sent[stepRequested] > c.Op.Pause
	if !c.Etcd.Known && !requested {
		if c.snapshotIsLate(c.In.Timing.Patience) {
			return withoutSnapshot(diag.New("etcd did not respond"))
		}
		return move{Step: stepRequested, Wait: diag.New("waiting for etcd, to take a snapshot")}
	}
	sub := c.Situation
	sub.Spec.EtcdBackup = &schema.EtcdBackupOperation{BackupRef: schema.NameRef{Name: b.Metadata.Name}}
	m := nextBackup(sub)
	if m.Pause != diag.None {
		return withoutSnapshot(m.Pause.Bare())
	}
	if m.Wait != diag.None && c.snapshotIsLate(SnapshotLimit(c.In.Timing)) {
		return withoutSnapshot(diag.Newf("backup %s did not store one in time", b.Metadata.Name))
	}
	return m
}

func withoutSnapshot(why diag.Message) move {
	return move{Done: diag.Newf("no snapshot was taken, because %s", why)}
}

// snapshotIsLate reports whether the wait has reached a limit, or would let the operation expire
// before its first call.
func (c clusterShutdown) snapshotIsLate(limit time.Duration) bool {
	if c.Op.Step != stepRequested {
		return false
	}
	untilFirstCall := c.In.Timing.Patience / 4
	if slices.ContainsFunc(c.Machines, func(m clusterstate.ShutdownMachine) bool { return c.group(&m) == groupUnreachable }) {
		untilFirstCall += c.In.Timing.Silent + 2*c.In.Timing.Observe
	}
	return c.timedOut(limit) || HasExpired(c.Op, OperationTime(c.Decision).Add(untilFirstCall))
}
