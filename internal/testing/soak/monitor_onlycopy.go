package soak

import (
	"bytes"
	"context"
	"io"

	"ichor.maesh.dev/internal/testing/model"
	"ichor.maesh.dev/recovery"
)

// owedCopy describes the writes that etcd had acknowledged when a restore was signed.
type owedCopy struct {
	etcd     *model.Etcd
	revision int64
	// promised is set if etcd had no quorum, so that the plan promised a copy. waived is set if the signer gave it up.
	promised, waived bool
}

// owedBy returns what a restore that is signed now must keep. As in its plan, a copy is promised if
// etcd has no quorum and a machine has its intact data.
func owedBy(c *cluster) owedCopy {
	var owed owedCopy
	for _, m := range c.Machines {
		if revision := m.DatabaseRevision(); revision > owed.revision && !m.Scrapped() {
			owed = owedCopy{etcd: m.Etcd, revision: revision, promised: !m.Etcd.Quorum(c.Cluster)}
		}
	}
	return owed
}

// keepsCopy requires the bucket to have those writes before a restore first erases any of them.
func (o *monitor) keepsCopy(c *cluster, m *recovery.Marker, t taken, what string) {
	owed, open := o.owed[m.Operation]
	erases := t.Action == string(recovery.ActReset) || t.Action == string(recovery.ActLeave)
	if !open || !erases || t.Machine.Etcd != owed.etcd || t.Machine.DatabaseRevision() == 0 {
		return
	}
	delete(o.owed, m.Operation)
	if stored := o.storedRevision(c); stored < owed.revision && !owed.waived {
		o.violate(ruleOnlyCopy, "%s erases revision %d, and the bucket has only %d", what, owed.revision, stored)
	}
}

// storedRevision opens every snapshot in a cluster's bucket, and returns the highest revision.
func (o *monitor) storedRevision(c *cluster) (highest int64) {
	for _, name := range c.snapshots(o.w) {
		plain, err := c.destination(o.w).Open(context.Background(), name, "")
		if err != nil {
			continue
		}
		var data bytes.Buffer
		_, _ = io.Copy(&data, plain) // A partial snapshot fails its checksum below.
		_ = plain.Close()
		if counts, err := model.CountSnapshot(data.Bytes()); err == nil {
			highest = max(highest, counts.Revision)
		}
	}
	return highest
}
