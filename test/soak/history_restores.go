package soak

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/reconcile/report/opplan"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

const kindRestore = string(schema.OperationEtcdRestore)

// ofBackups are the events of histories whose clusters have backups.
func ofBackups() []event {
	return []event{{4, (*run).signBackup}, {9, (*run).signRestore}, {3, (*run).loseQuorum}, {2, (*run).foreignObject}, {8, (*run).killRestore}, {8, (*run).freezeRestore}}
}

// aBackedUp is a cluster that has backups, nil where none has.
func (r *run) aBackedUp() *wantedCluster {
	if c := r.aCluster(); c.backups {
		return c
	}
	return nil
}

func (r *run) signBackup() bool {
	c := r.aBackedUp()
	if c == nil {
		return false
	}
	name := r.sign(c.c, "  kind: etcd-backup\n  etcdBackup:\n    backupRef:\n      name: "+backupName+"\n", false, time.Hour)
	r.push(fmt.Sprintf("%s: a snapshot of %s now", name, c.c.Name))
	return true
}

// listed are the snapshots that the index lists and the bucket holds, newest first.
func (r *run) listed(c *cluster) (*backup.Destination, []backup.Snapshot) {
	d := c.destination(r.w)
	contents, err := d.Look(context.Background())
	if err != nil {
		return d, nil
	}
	var there []backup.Snapshot
	for _, s := range contents.Snapshots {
		if !s.Missing && !s.Deleting {
			there = append(there, s)
		}
	}
	return d, there
}

// restoreOf is the restore of a cluster that isn't over, nil where there is none.
func restoreOf(s *clusterstate.State) *clusterstate.OperationState {
	if s == nil {
		return nil
	}
	for _, op := range s.Operations {
		if op.Kind == kindRestore && !op.Phase.Over() {
			return op
		}
	}
	return nil
}

// signRestore signs a restore of one of the newest snapshots, unless one is under way.
func (r *run) signRestore() bool {
	c := r.aBackedUp()
	if c == nil || restoreOf(r.stateOf(c.c)) != nil {
		return false
	}
	return r.restore(c, r.choose.number("newer snapshots", r.lot.IntN(keptSnapshots)), "")
}

// restore signs a restore of the nth newest snapshot there is.
func (r *run) restore(c *wantedCluster, nth int, why string) bool {
	return r.restoreWaiving(c, nth, why, false)
}

// restoreWaiving is restore, for a signer who may give up the copy of the replaced data.
func (r *run) restoreWaiving(c *wantedCluster, nth int, why string, waive bool) bool {
	d, snapshots := r.listed(c.c)
	if len(snapshots) == 0 {
		return false
	}
	s := snapshots[min(nth, len(snapshots)-1)]
	plain, err := d.Open(context.Background(), s.Name, s.SHA256)
	if err != nil {
		return false
	}
	defer func() { _ = plain.Close() }()
	data, err := io.ReadAll(plain)
	if err != nil {
		return false
	}
	counts, err := model.CountSnapshot(data)
	if err != nil {
		return false
	}
	body := fmt.Sprintf("  kind: etcd-restore\n  etcdRestore:\n    backupRef:\n      name: %s\n    snapshot:\n      name: %s\n      sha256: %s\n    confirm: %s\n    localDataLoss: accepted\n    controlPlanes:\n",
		backupName, s.Name, s.SHA256, c.c.Name)
	body = r.stateIDField(c.c) + body
	without := ""
	for _, name := range c.approved(schema.RoleControlPlane) {
		line := fmt.Sprintf("      %s: %s\n", name, c.machines[name].m.UUID)
		if c.machines[name].m.Scrapped() {
			without += line
			continue
		}
		body += line
	}
	if without != "" {
		body += "    without:\n" + without
	}
	if c.rotations.steps != nil {
		body += "    acceptOlder: true\n"
	}
	if c.keepsLocalData {
		body = strings.Replace(body, "    localDataLoss: accepted\n", "", 1)
	}
	if version := r.downgradeFor(c, s); version != "" {
		body += "    kubernetesVersion: " + version + "\n"
	}
	var owed owedCopy
	r.locked(func() { owed = owedBy(c.c) })
	owed.waived = waive
	if waive {
		body += "    acceptNoCopy: true\n"
	} else if owed.promised {
		body += "    requireCopy: true\n"
	}
	name, digest := r.signed(c.c, body, true, time.Hour)
	r.locked(func() {
		r.w.monitor.restores[digest] = counts.Keys
		r.w.monitor.owed[digest] = owed
	})
	r.push(fmt.Sprintf("%s: restore %s from %s, which has %d keys%s", name, c.c.Name, s.Name, counts.Keys, why))
	r.w.befell("restore signed")
	return true
}

// downgradeFor returns the Kubernetes version that the command would sign for a restore of the snapshot, or "".
func (r *run) downgradeFor(c *wantedCluster, s backup.Snapshot) string {
	state := r.stateOf(c.c)
	fleet, _ := schema.Load(r.fleet.tree(), []string{"."})
	if state == nil || fleet == nil || fleet.Cluster(c.c.Name) == nil {
		return ""
	}
	known := opplan.RestoreKnown{Snapshot: &s}
	return known.Downgrade(forecast.ClusterOf(fleet, c.c.Name, ""), state)
}

// loseQuorum takes the disks of most control planes away at once, so that etcd has no quorum any more, where a snapshot is there to restore.
func (r *run) loseQuorum() bool {
	c := r.aBackedUp()
	if c == nil || restoreOf(r.stateOf(c.c)) != nil {
		return false
	}
	if _, snapshots := r.listed(c.c); len(snapshots) == 0 {
		return false
	}
	var members []*model.Machine
	r.locked(func() {
		for _, m := range c.c.Machines {
			if m.Etcd != nil && m.Etcd.Has(m.Member) && m.Powered {
				members = append(members, m)
			}
		}
	})
	if len(members) == 0 {
		return false
	}
	most := members[:len(members)/2+1]
	r.w.say("etcd's data on %d of the %d control planes of %s is lost", len(most), len(members), c.c.Name)
	r.w.befell("quorum lost for good")
	r.locked(func() {
		for _, m := range most {
			m.WipeEtcd()
			m.PowerCycle()
			m.TouchedAt, m.DownBy = time.Now(), ""
		}
	})
	return r.oneIn(2, "no restore") || r.restore(c, 0, "")
}

// foreignObject puts something beside the snapshots that is nobody's business.
func (r *run) foreignObject() bool {
	c := r.aBackedUp()
	if c == nil {
		return false
	}
	r.foreign++
	key := fmt.Sprintf("%s/notes-%d.txt", c.c.Name, r.foreign)
	r.w.say("somebody puts %s beside the snapshots", key)
	r.w.bucket.Tamper(key, []byte("not a snapshot"))
	return true
}

// killRestore kills the agents in the middle of a restore.
func (r *run) killRestore() bool { return r.inRestore(r.kill) }

// freezeRestore freezes the agents in the middle of a restore, often for minutes: what it was about to send is late then.
func (r *run) freezeRestore() bool {
	return r.inRestore(r.freezeLong)
}

// inRestore lets something happen while a restore has a marker that isn't done.
func (r *run) inRestore(what func() bool) bool {
	for _, c := range r.fleet.clusters {
		var m *recovery.Marker
		r.locked(func() { m = r.w.monitor.marker(c.c) })
		if m != nil && m.Phase != recovery.PhaseDone {
			return what()
		}
	}
	return false
}

// seeToLostEtcd does what the status asks for where an etcd has lost its quorum for good: it has the newest snapshot restored.
func (r *run) seeToLostEtcd(c *wantedCluster, state *clusterstate.State) {
	if !c.backups || restoreOf(state) != nil || time.Since(r.lastRestore) < 30*time.Minute {
		return
	}
	lost := false
	r.locked(func() {
		lost = state.Bootstrap != nil && !state.Bootstrap.Done.IsZero()
		for _, e := range c.c.Etcds {
			all, holding := 0, 0
			for _, member := range e.Members {
				if !member.Learner {
					all++
					m := e.Machine(c.c.Cluster, member.ID)
					if m != nil && !m.DataDamaged {
						holding++
					}
				}
			}
			lost = lost && holding <= all/2
		}
	})
	if lost && r.restore(c, 0, ": etcd has lost its quorum for good") {
		r.lastRestore = time.Now()
	}
}

// judgeBuckets says in the end whether every snapshot is there that is listed, and whatever else somebody put beside them.
func (r *run) judgeBuckets() {
	o := r.w.monitor
	for _, c := range r.fleet.clusters {
		if !c.backups {
			continue
		}
		contents, err := c.c.destination(r.w).Contents(context.Background())
		if err != nil {
			o.violate(ruleBackups, "the bucket of %s can't be read: %v", c.c.Name, err)
			continue
		}
		if missing := contents.Missing(); len(missing) > 0 {
			o.violate(ruleBackups, "the bucket of %s misses %s", c.c.Name, strings.Join(missing, ", "))
		}
	}
	for n := range r.foreign {
		found := false
		for _, name := range clusterNames() {
			object, err := r.w.bucket.Get(context.Background(), fmt.Sprintf("%s/notes-%d.txt", name, n+1), "")
			found = found || err == nil && string(object.Data) == "not a snapshot"
		}
		if !found {
			o.violate(ruleBackups, "what somebody put beside the snapshots (notes-%d.txt) is gone or another", n+1)
		}
	}
}

// wipeAsPrinted runs the 'talosctl reset' that a paused restore asks for.
func (r *run) wipeAsPrinted(c *wantedCluster, op *clusterstate.OperationState) {
	r.locked(func() {
		for _, m := range c.c.Machines {
			if strings.Contains(display.Text(op.Failure), "'talosctl -n "+m.IP+" reset") {
				r.w.sayLocked("someone wipes EPHEMERAL on %s/%s", c.c.Name, m.Name)
				m.WipeEtcd()
				m.PowerCycle()
				m.TouchedAt, m.DownBy = time.Now(), ""
			}
		}
	})
}
