package soak

import (
	"bytes"
	"context"
	"io"
	"slices"
	"time"

	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/test/model"
)

// owedCopy describes the writes that etcd had acknowledged when a restore was signed.
type owedCopy struct {
	etcd     *model.Etcd
	revision int64
	// promised is set if etcd had no quorum, so that the plan promised a copy. waived is set if the signer gave it up.
	promised, waived bool
	signed           time.Time
}

// undoPeriod is how long after its signing a restore can be undone.
const undoPeriod = 7 * 24 * time.Hour

// keptCopy names the snapshots that had the writes which a restore erased.
type keptCopy struct {
	cluster *cluster
	names   []string
	until   time.Time
}

// owedBy returns what a restore that is signed now must keep. As in its plan, a copy is promised if
// etcd has no quorum and a machine has its intact data.
func owedBy(c *cluster) owedCopy {
	var owed owedCopy
	for _, m := range c.Machines {
		if revision := m.DatabaseRevision(); revision > owed.revision && !m.Scrapped() {
			owed = owedCopy{etcd: m.Etcd, revision: revision, promised: !m.Etcd.Quorum(c.Cluster), signed: time.Now()}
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
	if owed.waived {
		return
	}
	names := o.snapshotsReaching(c, owed.revision)
	if len(names) == 0 {
		o.violate(ruleOnlyCopy, "%s erases revision %d, and no snapshot in the bucket has it", what, owed.revision)
	}
	o.kept = append(o.kept, keptCopy{cluster: c, names: names, until: owed.signed.Add(undoPeriod)})
}

// sparesCopy requires one of those snapshots to outlast the undo period.
func (o *monitor) sparesCopy(p *process, c *cluster, key string) {
	present := c.snapshots(o.w)
	for _, kept := range o.kept {
		if kept.cluster != c || !slices.Contains(kept.names, key) || !time.Now().Before(kept.until) {
			continue
		}
		if !slices.ContainsFunc(kept.names, func(name string) bool { return name != key && slices.Contains(present, name) }) {
			o.violate(ruleOnlyCopy, "%s prunes %s, the last copy of what a restore of %s erased, %s too early",
				p.id, key, c.Name, time.Until(kept.until).Round(time.Minute))
		}
	}
}

// snapshotsReaching opens every snapshot in a cluster's bucket, and returns those that have a revision.
func (o *monitor) snapshotsReaching(c *cluster, revision int64) (names []string) {
	for _, name := range c.snapshots(o.w) {
		plain, err := c.destination(o.w).Open(context.Background(), name, "")
		if err != nil {
			continue
		}
		var data bytes.Buffer
		_, _ = io.Copy(&data, plain) // A partial snapshot fails its checksum below.
		_ = plain.Close()
		if counts, err := model.CountSnapshot(data.Bytes()); err == nil && counts.Revision >= revision {
			names = append(names, name)
		}
	}
	return names
}
