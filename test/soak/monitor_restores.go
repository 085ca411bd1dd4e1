package soak

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/clustercopy"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/model"
)

// watch is what the monitor remembers of backups and restores.
type watch struct {
	// restores are the keys of the snapshot that each signed restore names, by its operation's digest.
	restores map[string]int64
	// recoveries are the etcds that came of each restore, by its operation's digest.
	recoveries map[string][]*model.Etcd
	// wipes are when each boot took a reset of a restore.
	wipes map[string][]time.Time
	// owed is what each signed restore must keep, by its operation's digest, until its first wipe.
	owed map[string]owedCopy
	// kept is where each restore has kept it since.
	kept []keptCopy
	// split are the clusters of which two etcds were seen to answer.
	split map[string]bool
}

func newWatch() watch {
	return watch{restores: map[string]int64{}, recoveries: map[string][]*model.Etcd{}, wipes: map[string][]time.Time{}, split: map[string]bool{},
		owed: map[string]owedCopy{}}
}

// oneEtcd judges, at every second, whether one etcd of a cluster answers at most.
func (o *monitor) oneEtcd(c *cluster) {
	if len(c.Etcds) < 2 || o.split[c.Name] {
		return
	}
	if answering := c.Quorums(); answering > 1 {
		o.split[c.Name] = true
		o.violate(ruleOneEtcd, "%d etcds of %s answer", answering, c.Name)
	}
}

// marker reads a cluster's marker as it stands in the bucket; nil where there is none.
func (o *monitor) marker(c *cluster) *recovery.Marker {
	content, err := c.destination(o.w).Marker().Read(context.Background())
	if err != nil || content == nil {
		return nil
	}
	m, err := recovery.DecodeMarker(content)
	if err != nil {
		o.violate(ruleState, "the marker of %s can't be read back: %v", c.Name, err)
		return nil
	}
	return m
}

// acceptedOfRestore judges a call of a restore that a machine is about to accept.
func (o *monitor) acceptedOfRestore(p *process, t taken) {
	c := o.w.cluster(t.Machine.Cluster.Name)
	state, m := o.w.stateOf(c.Name), o.marker(c)
	what := fmt.Sprintf("%s of a restore on %s/%s (boot %d) by %s", t.Action, c.Name, t.Machine.Name, t.Machine.Boot, p.id)
	if state == nil || m == nil {
		o.violate(ruleIntent, "%s was accepted, and there is no state or no marker", what)
		return
	}
	if t.Action == string(recovery.ActRecover) && t.Machine.EtcdStarting() {
		o.violate(ruleRestore, "%s repeats a recovery that was accepted and has not failed", what)
	}
	late := state.Writer.ID != p.id
	if late {
		o.late++
		o.w.faults["late call of a replaced agent in a restore"]++
	}
	explained := slices.ContainsFunc(m.Intents, func(i recovery.Intent) bool {
		carrier, boot := i.Machine, t.Machine.BootID()
		if t.Action == string(recovery.ActConfig) {
			boot = t.Machine.Fingerprint()
		}
		action := string(i.Action)
		if action == string(recovery.ActRestart) {
			action = "restart-service"
		}
		if i.Action == recovery.ActDowngrade {
			action = "config-confirm"
		}
		if i.Action == recovery.ActTryEndpoint {
			action = "config-try"
		}
		return carrier == t.Machine.Name && i.BootID == boot && (action == t.Action || t.Method == "ApplyConfiguration" && i.Action == recovery.ActConfig)
	})
	switch {
	case !explained:
		o.violate(ruleIntent, "%s was accepted without an intent in the marker that explains it", what)
	case !o.signed[m.Operation]:
		o.violate(ruleSignature, "%s was accepted for %.12s, which nobody signed who may", what, m.Operation)
	case !late && (state.Lock == nil || !strings.HasPrefix(state.Lock.Holder, "operation:")):
		o.violate(ruleLock, "%s was accepted without the cluster lock", what)
	}
	own := p.on == t.Machine && m.Own == t.Machine.Name && m.Target != t.Machine.Name
	if own && t.Action == string(recovery.ActReset) && len(o.recoveries[m.Operation]) == 0 {
		o.violate(ruleRestore, "%s wipes the machine that it runs on, and no other one has recovered", what)
	}
	o.keepsCopy(c, m, t, what)
	o.downgrades(m, t, what)
	o.harmless(m, t, what, late)
}

// harmless judges what a call of a restore does: no boot is wiped twice, nothing recovers beside an etcd that lives or a second time, and what was
// recovered is neither wiped nor left.
func (o *monitor) harmless(m *recovery.Marker, t taken, what string, late bool) {
	e, recovered := t.Machine.Etcd, o.recoveries[m.Operation]
	switch recovery.ActionKind(t.Action) {
	case recovery.ActReset:
		key := t.Machine.UUID + " " + t.Machine.BootID()
		if before := o.wipes[key]; len(before) > 0 && time.Since(before[len(before)-1]) < 10*time.Minute {
			o.violate(ruleRestore, "%s: that boot was wiped a moment ago", what)
		}
		o.wipes[key] = append(o.wipes[key], time.Now())
		// The data of a learner that was taken out of it again is no member's any more.
		if e != nil && slices.Contains(recovered, e) && e.Has(t.Machine.Member) && e.Quorum(t.Machine.Cluster) {
			o.violate(ruleRestore, "%s wipes a member of the recovered etcd (late: %t)", what, late)
		}
	case recovery.ActLeave:
		if e != nil && slices.Contains(recovered, e) {
			o.violate(ruleRestore, "%s leaves the recovered etcd (late: %t)", what, late)
		}
	case recovery.ActRecover:
		for _, other := range t.Machine.Cluster.Etcds {
			if other.Quorum(t.Machine.Cluster) {
				o.violate(ruleRestore, "%s recovers beside an etcd that answers (late: %t)", what, late)
			}
		}
		if slices.ContainsFunc(recovered, func(other *model.Etcd) bool { return other.Held(t.Machine.Cluster) }) {
			o.violate(ruleRestore, "%s is a second recovery of one restore (late: %t)", what, late)
		}
		o.keys(m, t, what)
	}
}

// keys judges what a machine recovers from: the keys of the snapshot that was signed, or nothing.
func (o *monitor) keys(m *recovery.Marker, t taken, what string) {
	if t.Machine.Upload == nil {
		return
	}
	counts, err := model.CountSnapshot(t.Machine.Upload)
	if want := o.restores[m.Operation]; err != nil || counts.Keys != want {
		o.violate(ruleRestore, "%s recovers from a snapshot of %d keys (%v), and %d were signed", what, counts.Keys, err, want)
	}
	if state := o.w.stateOf(t.Machine.Cluster.Name); state != nil && state.RaisedRevision < m.Snapshot.Raised {
		o.violate(ruleRestore, "%s recovers at revision %d, and the state records only %d", what, m.Snapshot.Raised, state.RaisedRevision)
	}
}

// restored notes the etcd that came of a recovery, which the machine has just begun.
func (o *monitor) restored(c *cluster, e *model.Etcd) {
	if m := o.marker(c); m != nil && e != nil {
		o.recoveries[m.Operation] = append(o.recoveries[m.Operation], e)
	}
}

// replaced reports whether a restore has since replaced the etcd whose data a machine holds.
func (o *monitor) replaced(m *model.Machine) bool {
	later := m.Cluster.Etcds[slices.Index(m.Cluster.Etcds, m.Etcd)+1:]
	for _, recovered := range o.recoveries {
		if slices.ContainsFunc(recovered, func(e *model.Etcd) bool { return slices.Contains(later, e) }) {
			return true
		}
	}
	return false
}

// wipesReplacedEtcd reports whether a signed wipe erases an etcd that a restore has replaced, while the newest one still exists.
func (o *monitor) wipesReplacedEtcd(t taken, i *meant) bool {
	m := t.Machine
	if !strings.HasPrefix(t.Action, "reset") || i.Operation == "" || m.Etcd == nil {
		return false
	}
	return o.replaced(m) && m.Cluster.Etcds[len(m.Cluster.Etcds)-1].Held(m.Cluster)
}

// unrestored says what a restore that is said to be completed has not done.
func (o *monitor) unrestored(cluster string, op *clusterstate.OperationState) string {
	c := o.w.cluster(cluster)
	// The data of a removed member or a scrapped machine can never run again.
	living := slices.DeleteFunc(c.LiveEtcds(), func(e *model.Etcd) bool {
		return !slices.ContainsFunc(c.Machines, func(m *model.Machine) bool { return m.Etcd == e && e.Has(m.Member) && !m.Scrapped() })
	})
	switch {
	case len(living) != 1:
		return fmt.Sprintf("machines hold the data of %d etcds", len(living))
	case !slices.Contains(o.recoveries[op.Digest], living[0]):
		return "the etcd that lives did not come of it"
	}
	counts, err := model.CountSnapshot(living[0].Data)
	if err != nil || counts.Keys != o.restores[op.Digest] {
		return fmt.Sprintf("etcd holds %d keys (%v), and the snapshot held %d", counts.Keys, err, o.restores[op.Digest])
	}
	if len(counts.Alarms) > 0 {
		return "etcd started with the alarms of its snapshot"
	}
	return ""
}

// snapshotName is how the objects of snapshots are called, probeName those with which a bucket is tried, pinnedName the copies that restores
// rest on.
var (
	snapshotName = regexp.MustCompile(`^etcd-\d{8}T\d{6}Z\.snapshot\.age$`)
	probeName    = regexp.MustCompile(`^(etcd-probe|probe-[0-9a-f]{32})\.json$`)
	pinnedName   = regexp.MustCompile(`^etcd-restore\.[0-9a-f]{12}\.snapshot\.age$`)
)

// stored judges an object that the bucket of the backups took.
func (o *monitor) stored(p *process, c *cluster, key string, before *objectstore.Object, data []byte) {
	if before == nil || string(before.Data) == string(data) {
		return
	}
	replaceable := []string{backup.MarkerKey, "etcd-index.json", clustercopy.Key, clustercopy.SuccessfulKey, clustercopy.RecordKey}
	if !slices.Contains(replaceable, key) && !probeName.MatchString(key) {
		o.violate(ruleBackups, "%s replaced %s in the bucket of %s", p.id, key, c.Name)
	}
}

// deletes judges an object that is about to go out of the bucket of the backups: only what the cluster itself stored, never one of the newest, and
// while a restore is under way no snapshot at all.
func (o *monitor) deletes(p *process, c *cluster, key string) {
	m := o.marker(c)
	open := m != nil && m.Phase != recovery.PhaseDone
	state := o.w.stateOf(c.Name)
	writer := state != nil && state.Writer.ID == p.id
	switch {
	case probeName.MatchString(key):
	case pinnedName.MatchString(key):
		if open && key == m.Pinned && writer {
			o.violate(ruleBackups, "%s takes %s out of the bucket of %s, on which the restore under way rests", p.id, key, c.Name)
		}
	case !snapshotName.MatchString(key) || !c.uploaded(key):
		o.violate(ruleBackups, "%s takes %s out of the bucket of %s, which is nothing that it stored", p.id, key, c.Name)
	case !slices.Contains(c.snapshots(o.w), key): // It is gone already. judgeBuckets reports that.
	default:
		o.w.calls["prune"]++
		o.sparesCopy(p, c, key)
		newer := 0
		for _, name := range c.snapshots(o.w) {
			if name > key {
				newer++
			}
		}
		if newer < keptSnapshots {
			o.violate(ruleBackups, "%s takes %s out of the bucket of %s, and %d newer ones are there of the %d that are kept", p.id, key, c.Name, newer, keptSnapshots)
		}
		if open && writer {
			o.violate(ruleBackups, "%s takes %s out of the bucket of %s while a restore is under way", p.id, key, c.Name)
		}
	}
}

// snapshots are the names of the snapshots in a cluster's bucket.
func (c *cluster) snapshots(w *World) (names []string) {
	_ = c.objects(w).List(context.Background(), "etcd-", "", func(o objectstore.ObjectInfo) error {
		if snapshotName.MatchString(o.Key) {
			names = append(names, o.Key)
		}
		return nil
	})
	return names
}
