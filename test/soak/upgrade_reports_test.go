package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/model"
)

// These tests cover failures that users of other upgrade tools have reported.

// A machine that comes back late has upgraded, and must not stay marked as failed.
func TestUpgrade_ContinuesAfterLateMachine(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.bump("v1.13.7", "v1.36.2")
		s.stopAtWorker(":v1.13.7")
		s.breakImage(":v1.13.7", 0)
		s.awaitUpgraded()
		require.Equal(s.t, []string{"cp-1", "w-1", "w-2"}, s.calls("install"))
		require.Equal(s.t, []string{"cp-1", "w-1", "w-2"}, s.calls("reboot"))
	})
}

// A control plane that is lost during its reboot must not take a second one with it, and the agent
// must neither remove its member nor revert the others.
func TestUpgrade_LostControlPlaneStopsTheRest(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*model.Machine){
		"it does not boot":      (*model.Machine).PowerOff,
		"its peers are cut off": func(m *model.Machine) { m.Partitioned = true },
		"its member is gone":    func(m *model.Machine) { m.Etcd.Remove(m.Member) },
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 3, 1, func(s *scenario) {
				s.bump("v1.13.7", "v1.36.2")
				s.awaitCluster("rebooting cp-3")
				s.locked(func() {
					m := s.machine("cp-3")
					m.TouchedAt = time.Now()
					lose(m)
				})
				s.awaitCluster("^UpgradeStopped: .*cp-3")
				time.Sleep(15 * time.Minute)
				require.Equal(s.t, []string{"cp-2", "cp-3"}, s.calls("install"))
				require.Equal(s.t, []string{"cordon cp-2", "cordon cp-3"}, s.journal("cordon", "remove-member", "leave", "reset"))
				s.locked(func() {
					require.Equal(s.t, "v1.13.7", s.machine("cp-2").Version)
					require.Equal(s.t, 1, s.cluster.c.Quorums())
				})
			})
		})
	}
}

// An agent inside the cluster goes down with the machine that it upgrades.
func TestUpgrade_AgentInsideTheCluster(t *testing.T) {
	t.Parallel()
	for name, controlPlanes := range map[string]int{"single node": 1, "three control planes": 3} {
		t.Run(name, func(t *testing.T) {
			play(t, controlPlanes, 0, func(s *scenario) {
				s.await("the agent to move into the cluster", func(state *clusterstate.State) bool { return state.AgentOn != "" && readout.Of(state.Ready).Status })
				own := s.state().AgentOn
				s.bump("v1.13.7", "v1.36.3")
				s.awaitUpgraded()
				require.Len(s.t, s.calls("install"), controlPlanes)
				require.Equal(s.t, own, s.calls("install")[controlPlanes-1])
			}, func(s *scenario) { s.hosts[0].hosted = true })
		})
	}
}

// On GRUB, the install call of Talos 1.13 drops extraKernelArgs and still reports success.
func TestUpgrade_KeepsKernelArguments(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.bump("v1.13.7", "v1.36.2")
		s.awaitUpgraded()
		require.Equal(s.t, []string{"legacy-upgrade cp-1"}, s.journal("install", "legacy-upgrade"))
	}, func(s *scenario) {
		s.fleet.bad["clusters/prod/all.yaml"] = "machine: {install: {extraKernelArgs: [quiet], grubUseUKICmdline: false}}"
	})
}
