package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/testing/model"
	"ichor.maesh.dev/talos"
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

func TestExcluded_Histories(t *testing.T) {
	t.Parallel()
	events := []event{{3, (*run).excludedMajorityReturns}, {1, (*run).pushLive}, {1, (*run).kill}, {1, (*run).signBackup}}
	splits := 0
	for seed := uint64(0); seed < 20 && splits < 2; seed++ {
		result := runSeed(t, seed, sharedKeys(t), Options{Restores: true, events: events})
		if result.Faults["excluded machines return"] > 0 {
			require.Contains(t, result.History, "ichor etcd rejoin")
			splits++
		}
	}
	require.Equal(t, 2, splits)
}
