package soak

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/model"
)

// excludedMajorityReturns loses most members of a healthy etcd, restores it without them, and starts them again.
func (r *run) excludedMajorityReturns() bool {
	c, voter := r.aVoter()
	if voter == nil || !c.backups || !r.ready() {
		return false
	}
	var members []talos.EtcdMember
	r.locked(func() { members = voter.Etcd.Members })
	if _, snapshots := r.listed(c.c); len(members) < 3 || len(snapshots) == 0 {
		return false
	}
	setDead := func(dead bool, power func(*model.Machine)) {
		r.locked(func() {
			for _, member := range members[:len(members)/2+1] {
				m := c.c.Machine(member.Name)
				m.Dead, m.TouchedAt, m.DownBy = dead, time.Now(), ""
				power(m)
			}
		})
	}
	r.w.say("most control planes of %s die", c.c.Name)
	setDead(true, (*model.Machine).PowerOff)
	r.restore(c, 0, "")
	r.sleep(5 * time.Minute)
	r.until(2*time.Hour, func() bool { return restoreOf(r.stateOf(c.c)) == nil })

	r.w.say("someone starts the excluded control planes of %s", c.c.Name)
	r.w.befell("excluded machines return")
	r.locked(func() { r.w.monitor.split[c.c.Name] = true })
	setDead(false, (*model.Machine).PowerOn)
	return true
}

// wipeAndRebuild erases etcd on every control plane of a healthy cluster, and signs the bootstrap that the status prints.
func (r *run) wipeAndRebuild() bool {
	c, voter := r.aVoter()
	if voter == nil || !r.ready() || !r.atRest() {
		return false
	}
	restart := func(role schema.Role, before func(*model.Machine)) {
		r.locked(func() {
			for _, name := range c.approved(role) {
				m := c.c.Machine(name)
				before(m)
				m.PowerCycle()
				m.TouchedAt, m.DownBy = time.Now(), ""
			}
		})
	}
	r.w.say("someone erases etcd on every control plane of %s", c.c.Name)
	restart(schema.RoleControlPlane, (*model.Machine).WipeEtcd)
	if !r.until(time.Hour, func() bool { return r.bootstrapAsPrinted(c) }) {
		return true
	}
	r.w.befell("rebuild")
	r.until(time.Hour, func() bool { return r.stateOf(c.c).Bootstrap.Rebuild })
	restart(schema.RoleWorker, func(*model.Machine) {}) // Their kubelets register only when they start.
	return true
}

func (r *run) bootstrapAsPrinted(c *wantedCluster) bool {
	state := r.stateOf(c.c)
	remedies, _ := printedRemedies(state)
	n := slices.IndexFunc(remedies, func(x remedy) bool { return x.Kind == schema.OperationBootstrap })
	return n >= 0 && r.runRemedy(c, state, remedies[n]) != ""
}

// memberIsBlamed raises a CORRUPT alarm for one member of a healthy etcd, unless there is one already.
func (r *run) memberIsBlamed() bool {
	alarmed := false
	r.locked(func() { alarmed = slices.ContainsFunc(r.w.clusters, func(c *cluster) bool { return c.ReadOnly() }) })
	if alarmed || !r.ready() {
		return false
	}
	return r.breakSpareMember("corrupt member", "etcd finds that the data of %s/%s is corrupt", func(m *model.Machine) {
		m.Etcd.Raise(m.Member, "CORRUPT")
	})
}

func TestDisaster_Histories(t *testing.T) {
	t.Parallel()
	for fault, test := range map[string]struct {
		happen func(*run) bool
		remedy string
	}{
		"rebuild":                  {(*run).wipeAndRebuild, "ichor cluster bootstrap"},
		"corrupt member":           {(*run).memberIsBlamed, "ichor etcd disarm"},
		"excluded machines return": {(*run).excludedMajorityReturns, "ichor etcd rejoin"},
	} {
		t.Run(fault, func(t *testing.T) {
			t.Parallel()
			events := []event{{3, test.happen}, {1, (*run).pushLive}, {1, (*run).kill}, {1, (*run).signBackup}}
			met := 0
			for seed := uint64(0); seed < 20 && met < 2; seed++ {
				result := runSeed(t, seed, sharedKeys(t), Options{Restores: true, events: events})
				if result.Faults[fault] > 0 {
					require.Contains(t, result.History, test.remedy)
					met++
				}
			}
			require.Equal(t, 2, met)
		})
	}
}
