package soak

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

func images(etcd, coreDNS string) string {
	return fmt.Sprintf("cluster: {etcd: {image: 'example.com/etcd:%s'}, coreDNS: {image: 'example.com/coredns:%s'}}", etcd, coreDNS)
}

func etcdImageOf(m *model.Machine) string { return imagename.TagOf(m.Active.Images.Etcd) }

func TestImages_FollowPatches(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.commit(images("v3.6.12", "v1.14.1"))
		s.awaitSynced(1, "coredns:v1.14.1")
		s.commit(images("v3.6.12", "v1.14.3"))
		s.awaitSynced(2, "coredns:v1.14.3")
		for version, why := range map[string]string{"v3.8.0": "cannot skip a release", "v3.5.21": "cannot read storage version"} {
			s.commit(images(version, "v1.14.3"))
			s.awaitStatus("cp-1", "^ChangePending: .*"+why)
		}
		require.Len(s.t, s.calls("reboot"), 3)

		s.commit(images("v3.7.1", "v1.14.3"))
		s.await("the rollout", func(state *clusterstate.State) bool { return statetest.Alone(state).Rollout != nil })
		_, snapshots := s.listed(s.cluster.c)
		require.True(s.t, snapshots[0].PreUpgrade)
		s.awaitReady()
		require.Equal(s.t, "v3.7.1 v3.7.1 v3.7.1", s.each(etcdImageOf))
		require.Len(s.t, s.calls("reboot"), 6)
		require.Equal(s.t, 2, s.fewestServing)
		require.Nil(s.t, s.state().Upgrade)
	}, withBackups)
}

func TestImages_FailingEtcdIsRolledBack(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.commit(images("v3.6.12", "v1.14.1"))
		s.awaitReady()
		s.cluster.suspendedBackup = true
		s.commit(strings.Replace(images("v3.7.1", "v1.14.1"), "etcd: {", "etcd: {extraArgs: {"+model.FlagStopsEtcd+": a}, ", 1))
		time.Sleep(time.Hour)
		require.Len(s.t, s.calls("reboot"), 3+2)
		require.Equal(s.t, "v3.6.12 v3.6.12 v3.6.12", s.each(etcdImageOf))
	})
}

func TestImages_EarlierDifferenceIsHeld(t *testing.T) {
	t.Parallel()
	for want, release := range map[string]func(*scenario){
		"v3.6.14": func(s *scenario) { s.commit(images("v3.6.14", "v1.14.4")) },
		"v3.6.13": func(s *scenario) {
			s.sign(s.cluster.c, "  kind: adopt\n  adopt:\n    machineRef: {name: cp-1, uuid: "+s.machine("cp-1").UUID+"}\n", true, time.Hour)
			s.push("adopt")
		},
	} {
		play(t, 1, 0, func(s *scenario) {
			// The next agent finds a difference without a record.
			s.hosts[0].process.kill("to be replaced")
			s.locked(func() { s.patchByHand(s.machine("cp-1"), images("v3.6.12", "v1.14.1")) })
			s.commit(images("v3.6.13", "v1.14.3"))
			s.awaitReady()
			s.commit(images("v3.6.13", "v1.14.3") + "\nmachine: {sysctls: {vm.swappiness: '1'}}")
			time.Sleep(time.Hour)
			s.awaitSynced(0, "")
			require.Empty(s.t, s.calls("reboot"))
			require.Regexp(s.t, "UpgradePending: .*etcd v3.6.12, desired v3.6.13.*node adopt", s.conditions())

			release(s)
			s.awaitStatus("cp-1", "^R(ollingOut|eboot)")
			s.awaitSynced(1, "coredns:v1.14.[34]")
			require.Equal(s.t, want, s.each(etcdImageOf))
			require.Empty(s.t, s.conditions())
		})
	}
}
