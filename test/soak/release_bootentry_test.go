package soak

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/support/statetest"
)

// TestLong_BootEntry_DoubtOfAnEarlierRelease finishes a stored upgrade that has stopped with BootEntryUnknown.
func TestLong_BootEntry_DoubtOfAnEarlierRelease(t *testing.T) {
	t.Parallel()
	f, keys := readReleaseFixture(t, "testdata/releases/1ff6fc3c-boot-entry.json.zst")
	require.Len(t, f.Checkpoints, 2)
	for _, p := range f.Checkpoints {
		for _, sdBoot := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s/systemd-boot=%t", p.Name, sdBoot), func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) { finishStoppedUpgrade(t, keys, p, sdBoot) })
			})
		}
	}
}

func finishStoppedUpgrade(t *testing.T, keys *Keys, p *checkpoint, sdBoot bool) {
	r, c := newFixtureRun(t, keys, "current")
	p.loadStorage(r.w)
	p.loadCluster(t, r.w, c)
	for _, m := range c.Machines {
		m.SDBoot = sdBoot
	}
	s := &scenario{run: r, t: t, cluster: &wantedCluster{c: c, machines: map[string]*wantedMachine{}}}
	defer startFixtureRun(t, r)()
	s.sleep(30 * time.Minute)
	if !sdBoot || p.Name == "fell-back" {
		require.Empty(t, s.journal("install", "reboot"))
		command, option := "'ichor node upgrade cp-1 --boot-entry-checked --cluster prod'", bootEntryChecked
		if sdBoot {
			command, option = "'ichor node upgrade cp-1 --cluster prod'", ""
			require.NotRegexp(t, "rollback|console", statetest.Message(s.state().Ready))
		}
		require.Contains(t, statetest.Message(s.state().Ready), command)
		image := "    image: ghcr.io/siderolabs/installer:" + map[string]string{"fell-back": "v1.13.7", "repaired": "v1.13.8"}[p.Name] + "\n"
		s.awaitOperation(p.signInGit(s, nodeBody(c.Machine("cp-1"), schema.ActionUpgrade, image+option)), clusterstate.OperationCompleted)
	}
	s.await("the upgrade", func(state *clusterstate.State) bool { return readout.Of(state.Ready).Status && state.Upgrade == nil })
	require.Equal(t, []string{"cp-1", "w-1"}, s.calls("install"))
	require.NotContains(t, s.conditions(), "BootEntryUnknown")
	r.locked(func() { require.Empty(t, r.w.monitor.broken) })
}
