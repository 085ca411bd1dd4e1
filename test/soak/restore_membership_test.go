package soak

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/model"
)

// booting gives the machines an image of the version in Git, and the cluster a contract.
func booting(talos, kubernetes, contract string) func(*scenario) {
	return func(s *scenario) {
		s.cluster.versions = versions{talos, kubernetes}
		s.cluster.contract = contract
		for _, m := range s.cluster.c.Machines {
			m.Version = talos
		}
	}
}

// onTalos115 starts with the release whose members must reboot after they have left etcd.
var onTalos115 = booting("v1.15.0", "v1.38.0", "v1.15")

// onlyEndpointKnown makes a control plane's address the endpoint, which is then the only one that joiners know.
func onlyEndpointKnown(endpoint string) func(*scenario) {
	return func(s *scenario) {
		s.cluster.endpoint = s.machine(endpoint).IP
		s.fleet.bad["clusters/prod/all.yaml"] = "{apiVersion: v1alpha1, kind: DiscoveryServiceConfig, name: default, $patch: delete}\n"
	}
}

// restoreNewest backs up and restores, and returns how often each machine has booted meanwhile.
func (s *scenario) restoreNewest() string {
	s.signBackup()
	s.awaitOperation("op-1", clusterstate.OperationCompleted)
	boots := map[*model.Machine]int{}
	s.each(func(m *model.Machine) string { boots[m] = m.Boot; return "" })
	require.True(s.t, s.restore(s.cluster, 0, ""))
	s.awaitOperation("op-2", clusterstate.OperationCompleted)
	return s.each(func(m *model.Machine) string { return fmt.Sprint(m.Boot - boots[m]) })
}

func TestRestore_Talos115(t *testing.T) {
	t.Parallel()
	for _, controlPlanes := range []int{1, 3} {
		play(t, controlPlanes, 0, func(s *scenario) {
			require.Equal(s.t, s.each(func(*model.Machine) string { return "1" }), s.restoreNewest())
			s.locked(func() { require.Equal(s.t, 1, s.w.calls["Reset"]) })
			s.awaitReady()
		}, withBackups, onTalos115)
	}
}

func TestRestore_Talos115WithoutDiscovery(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		config := func(m *model.Machine) string { return m.Active.Digest + " " + m.Persistent.Digest }
		before := s.each(config)
		s.locked(func() { s.machine("cp-1").Etcd.Leader = s.machine("cp-2").Member })
		s.restoreNewest()
		require.Equal(s.t, before, s.each(config))
		require.NotEqual(s.t, "cp-1", s.state().LastRestore.Target, "the endpoint must be a member that has left")
		s.awaitReady()
	}, withBackups, onTalos115, onlyEndpointKnown("cp-1"))
}

func TestColdStart_Talos115WaitsForQuorum(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.sleep(time.Hour)
		s.locked(func() {
			for _, m := range s.cluster.c.Machines {
				m.PowerCycle()
				m.TouchedAt = time.Now()
				m.Partitioned = true // The switch between the members starts later.
			}
		})
		require.True(s.t, s.until(5*time.Minute, func() bool {
			return s.each(func(m *model.Machine) string { return m.Stage }) == s.each(func(*model.Machine) string { return model.StageRunning })
		}))
		s.sleep(30 * time.Second)
		require.Contains(s.t, s.shownRemedies(), "wait for the boot")
		require.NotContains(s.t, s.shownRemedies(), "restore")
	}, withBackups, onTalos115)
}

func TestRestoreWithoutDiscovery_AgentKilled(t *testing.T) {
	t.Parallel()
	atEachPoint(t, "restore on Talos 1.15 without discovery", 12, func(t *testing.T, n int) (killed bool) {
		play(t, 3, 0, func(s *scenario) {
			s.locked(func() { s.machine("cp-1").Etcd.Leader = s.machine("cp-2").Member })
			s.signBackup()
			s.awaitOperation("op-1", clusterstate.OperationCompleted)
			first := s.hosts[0].process
			require.True(t, s.restore(s.cluster, 0, ""))
			s.locked(func() { killAtEffect(first, n) })
			s.awaitOperation("op-2", clusterstate.OperationCompleted)
			killed = first.isDead()
			s.awaitReady()
		}, withBackups, onTalos115, onlyEndpointKnown("cp-1"))
		return killed
	})
}

// Machines are read side by side, so a member list can be older than a joiner's data.
func TestJoin_OlderMemberListIsNoFault(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		misread := 0
		s.locked(func() {
			joiner := s.machine("cp-3")
			for _, m := range s.cluster.c.Machines {
				m.Misread = func(o *talos.Observation) {
					if !joiner.Learner || time.Since(joiner.ServiceChanged) >= 10*time.Second {
						return
					}
					misread++
					o.Etcd.Members = xslices.Filter(o.Etcd.Members, func(member talos.EtcdMember) bool { return member.ID != joiner.Member })
					if m == joiner {
						o.Etcd = talos.EtcdObservation{Data: o.Etcd.Data, Service: o.Etcd.Service}
					}
				}
			}
			s.machine("cp-1").Etcd.Leader = s.machine("cp-1").Member
		})
		s.restoreNewest()
		s.awaitReady()
		s.locked(func() { require.Positive(s.t, misread) })
		require.NotContains(s.t, s.hosts[0].process.log.String(), "MemberRemoved")
	}, withBackups, onTalos115)
}
