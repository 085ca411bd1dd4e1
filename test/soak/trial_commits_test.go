package soak

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// The tests in this file combine a change on trial with further commits, and with other features.

func (s *scenario) awaitPassed(names ...string) {
	s.t.Helper()
	s.await("the machines to pass", func(state *clusterstate.State) bool {
		return state.Trial != nil && !slices.ContainsFunc(names, func(name string) bool {
			m := state.Trial.Machines[name]
			return m == nil || m.Phase != clusterstate.MachinePassed
		})
	})
}

// withHiddenFault keeps [model.SettingFailsLate] from showing until showFault.
func withHiddenFault(s *scenario) {
	s.cluster.c.LateAfter = 24 * time.Hour
	s.w.spoil = func(_ *process, c *reconcile.Config) { c.Timing = core.DefaultTiming() }
}

func (s *scenario) showFault() { s.locked(func() { s.cluster.c.LateAfter = 0 }) }

func TestTrial_CorrectionCommittedBeforeTheFaultShows(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.startWeb(2)
		s.commitToWorkers(sysctl(model.SettingFailsLate))
		s.awaitPassed("w-1", "w-2")
		s.commit(sysctl("vm.swappiness"))
		s.awaitStatus("cp-1", "^RollingOut")
		s.showFault()
		s.sleep(3 * trialRest)
		require.Empty(s.t, s.hurtMachines(), statetest.Message(s.state().Ready))
	}, withHiddenFault)
}

func TestTrial_RevertOfAnUnrelatedCommitKeepsTheFailure(t *testing.T) {
	tryChange(t, 1, func(s *scenario) {
		s.startWeb(2)
		s.commitToWorkers(sysctl(model.SettingFailsLate))
		s.awaitPassed("w-1")
		s.pushLive()
		s.awaitStatus("w-1", "^RollingOut")
		s.showFault()
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.cluster.live = 0
		s.push("the revert of the harmless commit")
		s.requireRegressed()
	}, withHiddenFault)
}

func TestTrial_RevertedSettingReturnsWithAnother(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.commitToWorkers(fileWith(model.SettingCrashesPods))
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.cluster.frozen = true
		s.commit("")
		s.sleep(2 * time.Minute)
		s.cluster.frozen = false
		s.cluster.live++
		s.commitToWorkers(fileWith(model.SettingCrashesPods))
		s.sleep(3 * trialRest)
		require.Equal(s.t, []string{"w-1"}, s.hurtMachines())
	})
}

func TestTrial_UnrelatedCommitKeepsTheHoldForKilledPods(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.startWeb(2)
		s.commitToWorkers(sysctl(model.SettingRejectsPods))
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.pushLive()
		s.sleep(2 * trialRest)
		require.Equal(s.t, []string{"w-1"}, s.hurtMachines())
	})
}

func TestTrial_UnrelatedCommitKeepsTheHoldForFailuresElsewhere(t *testing.T) {
	tryChange(t, 3, func(s *scenario) {
		web := s.startWorkload(model.Workload{Name: "web", Pinned: "w-2"}, 3)
		s.eachSecond(func() {
			broken := s.machine("cp-1").Active.Has("vm.swappiness")
			web.FailWhere(func(int, *model.Machine, time.Duration) bool { return broken })
		})
		s.commit(sysctl("vm.swappiness"))
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.commit("machine: {sysctls: {vm.swappiness: '1', vm.max_map_count: '1'}}")
		s.sleep(2 * trialRest)
		require.Equal(s.t, []string{"cp-1", "w-2"}, s.having("vm.swappiness"), "only a machine whose pods fail may get it")
	}, unreported)
}

func TestTrial_RevertedMachineDiesLater(t *testing.T) {
	tryChange(t, 3, func(s *scenario) {
		s.commitToWorkers(sysctl(model.SettingLosesDevice))
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.locked(func() { s.machine("w-1").HurtsWith = "version" }) // Every config has that key.
		s.commit("")
		s.requireVerdict(clusterstate.ResultSuccess, "")
		s.sleep(trialRest)
		s.die("w-1")
		s.pushLive()
		s.sleep(3 * trialRest)
		require.Contains(s.t, s.having("vm.max_map_count"), "cp-1", statetest.Message(s.state().Machines["cp-1"].Ready))
	}, inWavesOf(2), unreported)
}

func TestTrial_RevertAfterAnUnrelatedCommitWithADeadMachine(t *testing.T) {
	tryChange(t, 3, func(s *scenario) {
		s.commitToWorkers(sysctl(model.SettingLosesDevice))
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.pushLive()
		s.sleep(trialRest)
		s.die("w-1")
		s.sleep(trialRest)
		s.cluster.live = 0
		s.commit("")
		s.sleep(trialRest)
		s.pushLive()
		s.sleep(2 * trialRest)
		require.Contains(s.t, s.having("vm.max_map_count"), "cp-1", statetest.Message(s.state().Ready))
	}, inWavesOf(2), unreported)
}

func TestTrial_AcceptedPodsStayAccepted(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.patchOnly(sysctl(model.SettingCrashesPods), "w-1")
		s.pushLive()
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.awaitOperation(s.signAction("reboot", "w-1", "    skipGates: true\n"), clusterstate.OperationCompleted)
		s.pushLive()
		s.requireVerdict(clusterstate.ResultSuccess, "")
	}, unreported)
}

func TestTrial_RevertOfManifestsWithAChangeOfTheWorkers(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		web := s.startWeb(2)
		s.commit(brokenProxy)
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.cluster.live++
		s.commit("")
		s.sleep(3 * trialRest)
		s.requireSuccessWith(web)
	})
}

func TestTrial_RevertOfManifestsAndTheirVersion(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		web := s.startWeb(2)
		s.cluster.versions = versions{"v1.13.7", "v1.36.2"}
		s.commit(brokenProxy)
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.cluster.versions = versions{"v1.13.6", "v1.36.2"}
		s.commit("")
		s.sleep(3 * trialRest)
		s.locked(func() {
			ready, all := web.Ready()
			require.Equal(s.t, all, ready, s.cluster.c.Synced["10-kube-proxy"])
		})
	})
}

func TestTrial_RevertOfAChangeThatStopsReads(t *testing.T) {
	tryChange(t, 1, func(s *scenario) {
		s.commit(apiServerFlag("soak-stops-reads"))
		s.awaitPassed("cp-1")
		s.eachSecond(func() {
			s.cluster.c.WorkloadsDown = ""
			if s.machine("cp-1").Active.Has("soak-stops-reads") {
				s.cluster.c.WorkloadsDown = "timeout"
			}
		})
		s.sleep(trialRest)
		s.commit("")
		s.sleep(2 * trialRest)
		require.Empty(s.t, s.having("soak-stops-reads"), statetest.Message(s.state().Ready))
	}, withHiddenFault, unreported)
}

func TestTrial_SettlesWhileAnotherMachineIsNotReady(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(*scenario){
		"paused": func(s *scenario) { s.cluster.paused = "w-3" },
		"dead":   func(s *scenario) { s.die("w-3") },
	} {
		t.Run(name, func(t *testing.T) {
			tryChange(t, 3, func(s *scenario) {
				s.startWeb(2)
				prepare(s)
				s.sleep(2 * time.Minute)
				s.locked(func() { s.cluster.c.LateAfter = 80 * time.Second })
				s.patchOnly(sysctl(model.SettingFailsLate), "w-1")
				s.push("a sysctl with a late fault")
				s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
			}, withHiddenFault, inWavesOf(2))
		})
	}
}

func TestTrial_ApplySettlesWhileAMachineIsPaused(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.startWeb(2)
		s.cluster.paused = "w-2"
		s.locked(func() { s.cluster.c.LateAfter = 100 * time.Second })
		s.patchOnly(sysctl(model.SettingFailsLate), "w-1")
		s.push("a sysctl with a late fault")
		s.requireApplied(clusterstate.ResultFailure, "WorkloadsRegressed")
	}, withHiddenFault, withoutAgent)
}

func TestTrial_RemovalDuringAChangeIsNotBlamedOnIt(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.startWorkload(model.Workload{Name: "web", Pinned: "w-2"}, 1)
		s.patchOnly(sysctl("vm.swappiness"), "w-1")
		s.push("a sysctl for w-1")
		s.awaitPassed("w-1")
		s.awaitOperation(s.signAction("remove", "w-2", ""), clusterstate.OperationCompleted)
		s.sleep(2 * trialRest)
		require.False(s.t, regressed(s.state(), "w-1"), statetest.Message(s.state().Ready))
	}, withHiddenFault, unreported)
}

func TestTrial_UnrelatedCordonKeepsTheFailure(t *testing.T) {
	const key = "node-role.kubernetes.io/pool"
	tryChange(t, 2, func(s *scenario) {
		s.startWorkload(model.Workload{Name: "web", Selector: key + "=apps"}, 2)
		s.cluster.poolKey = key + "s"
		s.push("a mistyped label")
		s.requireVerdict(clusterstate.ResultSuccess, "")
		s.commitToWorkers(fileWith("valid"))
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.setCordon("cp-1", true, "")
		s.sleep(2 * trialRest)
		require.Equal(s.t, []string{"w-1"}, s.having("valid"), "%v", s.read().Sync.CommitOutcome)
	}, func(s *scenario) { s.cluster.poolKey = key }, unreported)
}

func TestTrial_AlarmKeepsTheHold(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.commitToWorkers(sysctl(model.SettingCrashesPods))
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.fill(100)
		s.sleep(2 * trialRest)
		require.Equal(s.t, []string{"w-1"}, s.hurtMachines())
	}, unreported)
}

func TestTrial_HoldWritesNoState(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		requireIdle := func() {
			s.sleep(2 * trialRest)
			s.locked(func() { require.Greater(s.t, time.Since(s.cluster.c.change.written), time.Minute) })
		}
		s.startWeb(2)
		s.hurtingUpgrade(model.SettingStopsMounts)
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
		requireIdle()
		s.bump("v1.13.6", "v1.36.2")
		requireIdle()
	})
}

func TestTrial_RenameKeepsTheHold(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.commitToWorkers(sysctl(model.SettingLosesDevice))
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
		const file = "clusters/prod/machines/w-1.yaml"
		s.fleet.bad[file] = strings.Replace(s.fleet.bad[file], "{name: w-1", "{name: w-9", 1)
		s.push("a new name")
		s.sleep(trialRest)
		require.Contains(s.t, s.state().Trial.Machines, "w-9")
		require.Equal(s.t, []string{"w-1"}, s.hurtMachines())
	}, unreported)
}

func TestTrial_SignedRebootKeepsTheHold(t *testing.T) {
	t.Parallel()
	for _, hurt := range []string{model.SettingRejectsPods, model.SettingFailsLate} {
		t.Run(hurt, func(t *testing.T) {
			tryChange(t, 2, func(s *scenario) {
				s.startWeb(2)
				s.showFault()
				s.commitToWorkers(sysctl(hurt))
				s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
				s.awaitOperation(s.signAction("reboot", "w-1", ""), clusterstate.OperationCompleted)
				s.sleep(trialRest)
				require.Equal(s.t, []string{"w-1"}, s.hurtMachines())
			}, unreported)
		})
	}
}

func TestTrial_ScaleDownKeepsTheHold(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		web := s.startWeb(2)
		s.showFault()
		s.commitToWorkers(sysctl(model.SettingFailsLate))
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.locked(func() { web.Scale(-1) })
		s.sleep(trialRest)
		require.Equal(s.t, []string{"w-1"}, s.hurtMachines())
	}, unreported)
}

// A pod of w-2 fails for another reason, but the held config has already failed on w-1.
func TestTrial_HeldConfigReachesNoMachineWhosePodsWork(t *testing.T) {
	playHold(t, 1, 3, func(s *scenario) {
		s.startWorkload(model.Workload{Name: "web", Pinned: "w-1"}, 1) // Otherwise w-2 would go first.
		pinned := s.startWorkload(model.Workload{Name: "pinned", Pinned: "w-2"}, 1)
		s.commitToWorkers("machine: {sysctls: {harmless: '1'}}")
		s.awaitPassed("w-1", "w-2")
		s.commitToWorkers("machine: {sysctls: {harmless: '1', " + model.SettingLosesDriver + ": '1'}}")
		s.awaitCluster("^WorkloadsRegressed: ")

		s.declare("workloads: {timeout: 5m}")
		s.sleep(time.Minute)
		s.eachSecond(func() { pinned.FailWhere(func(int, *model.Machine, time.Duration) bool { return true }) })
		s.sleep(10 * time.Minute)
		require.Equal(t, []string{"w-1"}, s.hurtMachines())

		unrelated := func() { s.pushLive() }
		failedCorrection := func() {
			s.commitToWorkers("machine: {sysctls: {harmless: '1', " + model.SettingLosesDriver + ": '2'}}")
		}
		upgradeWithConfig := func() {
			s.cluster.reboot++
			s.bump("v1.13.7", "v1.36.2")
		}
		for _, commit := range []func(){unrelated, failedCorrection, upgradeWithConfig} {
			commit()
			s.sleep(15 * time.Minute)
			s.requireRegressed()
			require.Equal(t, []string{"w-1"}, s.hurtMachines())
		}
	}, withPlugins)
}

func TestTrial_RevertPassesTheDamageOfAnotherPatch(t *testing.T) {
	playHold(t, 1, 2, func(s *scenario) {
		pinned := s.startWorkload(model.Workload{Name: "pinned", Pinned: "w-2"}, 1)
		files := s.fleet.files()
		fileOf := func(name string) string { return "clusters/prod/machines/" + name + ".yaml" }
		set := func(name, sysctl string) {
			s.fleet.bad[fileOf(name)] = files[fileOf(name)] + "  patches: [{inline: {machine: {sysctls: {" + sysctl + ": '1'}}}}]\n"
			s.push(sysctl)
		}
		set("w-2", "vm.swappiness")
		s.awaitPassed("w-2")
		set("w-1", model.SettingLosesDriver)
		s.awaitCluster("^WorkloadsRegressed: ")
		s.eachSecond(func() {
			pinned.FailWhere(func(int, *model.Machine, time.Duration) bool { return s.machine("w-2").Active.Has("vm.swappiness") })
		})
		s.sleep(12 * time.Minute)

		delete(s.fleet.bad, fileOf("w-2"))
		s.push("a revert")
		s.sleep(5 * time.Minute)
		require.Empty(t, s.having("vm.swappiness"))
	}, withPlugins, withHiddenFault)
}

func TestTrial_ConfigReachesOneOfTwoDamagedMachines(t *testing.T) {
	t.Parallel()
	play(t, 1, 3, func(s *scenario) {
		s.cluster.versions = versions{"v1.13.6", "v1.36.3"}
		s.commit(sysctl("soak.harmless"))
		s.await("the second kubelet", func(*clusterstate.State) bool {
			return strings.HasSuffix(s.machine("w-1").Active.Images.Kubelet, "v1.36.3")
		})
		s.locked(func() { s.cluster.c.HurtingImages["ghcr.io/siderolabs/kubelet:v1.36.3"] = model.SettingCrashesPods })
		s.sleep(time.Hour)

		require.Len(t, s.having("soak.harmless"), 1, "a config that repairs nothing goes no further")
		s.awaitCluster("^WorkloadsRegressed")
	}, withWorkloads, unreported)
}
