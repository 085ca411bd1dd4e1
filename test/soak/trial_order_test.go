package soak

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

func TestOrder_CorrectedConfigPrecedesTheUpgrade(t *testing.T) {
	t.Parallel()
	for _, controlPlanes := range []int{1, 3} {
		t.Run(fmt.Sprint(controlPlanes), func(t *testing.T) {
			t.Parallel()
			play(t, controlPlanes, 0, func(s *scenario) {
				s.commit("cluster: {apiServer: {extraArgs: {" + model.FlagRemovedIn136 + ": x}}}")
				s.requireSuccess()
				crashedFor := map[string]time.Duration{}
				s.eachSecond(func() {
					for _, m := range s.cluster.c.Machines {
						if m.API.Crashes {
							crashedFor[m.Name] += time.Second
						}
					}
				})
				s.bump("v1.13.6", "v1.36.2")
				s.await("a crash loop", func(*clusterstate.State) bool { return len(crashedFor) > 0 })
				s.sleep(time.Minute)
				s.commit("")
				s.requireVerdict(clusterstate.ResultSuccess, "")
				s.locked(func() {
					require.Len(t, crashedFor, 1, "a second API server got the version with the flag")
					for _, down := range crashedFor {
						require.Less(t, down, 4*time.Minute, "the correction waited for the failing step")
					}
				})
			}, startingAt("v1.13.6", "v1.35.2"), withElection)
		})
	}
}

// interruptPull commits an upgrade, and fails the health of the control plane while it pulls the images.
func (s *scenario) interruptPull(talos, kubernetes string) {
	s.locked(func() { s.machine("cp-1").Delays[model.DelayPull] = 2 * time.Minute })
	s.bump(talos, kubernetes)
	s.awaitCluster("pulling")
	s.w.befell("a busy API server")
	s.locked(func() { s.machine("cp-1").API.Started = time.Now() })
	s.requireVerdict(clusterstate.ResultSuccess, "")
}

func TestOrder_FailedHealthCheckKeepsTheConfigWithItsImage(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.cluster.reboot++
		s.interruptPull("v1.13.7", "v1.36.2")
		require.Equal(t, []string{"config-stage cp-1", "install cp-1", "reboot cp-1"}, s.journal(changingCalls...))
	})
}

func TestOrder_FailedHealthCheckKeepsTheConfigAfterKubernetes(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.cluster.live++
		s.eachSecond(func() {
			if m := s.machine("cp-1"); m.Active.Has("vm.max_map_count") && !strings.HasSuffix(m.Active.Images.APIServer, "v1.36.3") {
				s.w.monitor.breach("the config has overtaken the upgrade")
			}
		})
		s.interruptPull("v1.13.6", "v1.36.3")
		require.Equal(t, []string{"cp-1"}, s.having("vm.max_map_count"))
	})
}

func TestOrder_FailedInstallLeavesNothingStaged(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.breakImage(":v1.13.7", model.ImageFailsInstall)
		s.cluster.versions = versions{"v1.13.7", "v1.36.2"}
		s.commit(fileWith("valid"))
		s.awaitCluster("^InstallFailed: ")
		s.sleep(15 * time.Minute)
		require.Empty(t, s.having("valid"))
		require.Empty(t, s.calls("reboot"))
	})
}

func TestOrder_StagedConfigDoesNotBlockTheUpgradeThatHoldsIt(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.commit(fileWith("valid"))
		s.await("a staged config", func(state *clusterstate.State) bool { return state.Machines["cp-2"].StagedDigest != "" })
		// The leader is upgraded last.
		s.locked(func() { s.machine("cp-2").Etcd.Leader = s.machine("cp-2").Member })
		s.cluster.reboots = "automatic"
		s.bump("v1.13.7", "v1.36.2")
		s.requireVerdict(clusterstate.ResultSuccess, "")
		require.Len(t, s.calls("reboot"), 3)
	}, withReboots("manual"))
}

func TestCanary_FailingPodDoesNotStageAConfigOnASecondMachine(t *testing.T) {
	playHold(t, 1, 2, func(s *scenario) {
		s.startWorkload(model.Workload{Name: "web", Pinned: "w-1"}, 1) // Otherwise w-2 would go first.
		pinned := s.startWorkload(model.Workload{Name: "pinned", Pinned: "w-2"}, 1)
		s.commitToWorkers("machine: {sysctls: {harmless: '1'}}")
		s.awaitPassed("w-1", "w-2")
		s.commitToWorkers(fileWith("valid"))
		s.await("a staged config", func(state *clusterstate.State) bool { return state.Machines["w-1"].StagedDigest != "" })
		s.eachSecond(func() {
			pinned.FailWhere(func(int, *model.Machine, time.Duration) bool { return !s.machine("w-2").Active.Has("valid") })
			staged := func(m *model.Machine) bool { return m.Persistent.Has("valid") && !m.Active.Has("valid") }
			if staged(s.machine("w-1")) && staged(s.machine("w-2")) {
				s.w.monitor.breach("both workers have the untested config")
			}
		})
		s.cluster.reboots = "automatic"
		s.bump("v1.13.7", "v1.36.2")
		s.requireVerdict(clusterstate.ResultSuccess, "")
	}, withPlugins, manualReboots, withHiddenFault)
}

// powerCycleOnceStaged boots a machine into its next staged config without Ichor.
func (s *scenario) powerCycleOnceStaged(name string) {
	s.t.Helper()
	s.await("a staged config", func(state *clusterstate.State) bool { return state.Machines[name].StagedDigest != "" })
	s.sleep(time.Minute)
	s.power(false, name)
	s.power(true, name)
	s.sleep(5 * time.Minute)
}

func TestOrder_UpgradeStartsAtTheMachineBetweenItsKeyBoots(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.pushKeys(nodeKey, tpmKey)
		s.powerCycleOnceStaged("cp-2")

		s.cluster.reboots = "automatic"
		s.cluster.versions = versions{"v1.13.7", "v1.36.2"}
		s.cluster.reboot++
		s.pushKeys(nodeKey)
		s.eachSecond(func() {
			if m := s.machine("cp-2"); m.Serves() && m.Version != "v1.13.7" {
				m.Etcd.Leader = m.Member
			}
		})
		s.requireVerdict(clusterstate.ResultSuccess, "")
	}, withEncryptedState, manualReboots)
}

func TestOrder_RegressedMachineDoesNotWaitForTheCanaryThatItHolds(t *testing.T) {
	playHold(t, 1, 2, func(s *scenario) {
		s.startWorkload(model.Workload{Name: "web", Pinned: "w-1"}, 1) // Otherwise w-2 would go first.
		pinned := s.startWorkload(model.Workload{Name: "pinned", Pinned: "w-2"}, 1)
		s.commitToWorkers("machine: {sysctls: {harmless: '1'}}")
		s.awaitPassed("w-1", "w-2")
		s.pushKeys(nodeKey, tpmKey)
		s.await("a staged config", func(state *clusterstate.State) bool { return state.Machines["w-1"].StagedDigest != "" })
		s.eachSecond(func() {
			pinned.FailWhere(func(int, *model.Machine, time.Duration) bool { return !s.machine("w-2").Active.Has("valid") })
		})
		s.sleep(5 * time.Second)
		s.power(false, "w-1")
		s.power(true, "w-1")
		s.sleep(5 * time.Minute)
		s.cluster.reboots = "automatic"
		s.cluster.versions = versions{"v1.13.7", "v1.36.2"}
		s.fleet.bad["clusters/prod/pool.yaml"] = fileWith("valid")
		s.pushKeys(nodeKey)
		s.requireVerdict(clusterstate.ResultSuccess, "")
	}, withPlugins, withEncryptedState, manualReboots, withHiddenFault)
}

func TestOrder_KeyBootDoesNotWaitForTheNextCorrection(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.startWeb(4)
		s.commitToWorkers(sysctl(model.SettingFailsLate))
		s.requireRegressed()
		require.Len(s.t, s.hurtMachines(), 2)

		clear(s.fleet.bad)
		s.cluster.live++
		s.pushKeys(nodeKey, tpmKey)
		s.awaitReady()
		s.requireSlots(0, 1)
	}, withEncryptedState)
}
