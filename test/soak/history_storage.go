package soak

import (
	"slices"
	"time"

	"ichor.maesh.dev/kube/storage"
	"ichor.maesh.dev/test/model"
)

// degradeStorage starts a Longhorn that Git does not declare, with one failing replica. It lasts until the faults stop.
func (r *run) degradeStorage() bool {
	c, failing := r.aMachine("")
	if failing == nil || failing.Node == nil || c.c.Storage.Nodes != nil {
		return false
	}
	r.w.say("the replica on %s/%s fails", c.c.Name, failing.Name)
	r.w.befell("storage degraded")
	r.locked(func() {
		nodes := map[string]*model.StorageNode{}
		for _, m := range c.c.Machines {
			if m.Node != nil {
				nodes[m.Name] = &model.StorageNode{AllowScheduling: true, HasReplica: true, Failing: m == failing}
			}
		}
		c.c.Storage = model.Storage{Nodes: nodes, Only: storage.LonghornAPI}
		c.c.degradedAt = time.Now()
	})
	return true
}

// checkStorage applies to the reboots of rollouts and upgrades after degradeStorage. Earlier work and repairs may go on.
func (v *clusterReports) checkStorage(m *model.Machine) {
	t := v.track(m)
	good, stale := v.c.Storage.InSync(time.Now())
	if v.c.degradedAt.IsZero() || stale == 0 || !slices.Contains(good, m.Name) {
		return
	}
	v.checked["reboot beside degraded storage"]++
	if t.during(v.c.degradedAt) || t.during(t.sick) || t.during(m.TouchedAt) || t.rollbackDue {
		return
	}
	v.violate(ruleStorage, "%s/%s reboots with a good replica of a degraded volume", v.c.Name, m.Name)
}
