package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// playHold runs a script whose signatures and faults the rules about rollouts would object to. An apply needs those rules.
func playHold(t *testing.T, controlPlanes, workers int, script func(*scenario), setup ...func(*scenario)) {
	t.Parallel()
	play(t, controlPlanes, workers, script, append(setup, func(s *scenario) { s.unreported = !s.noAgent })...)
}

func withPlugins(s *scenario) { s.cluster.dedicated, s.cluster.c.Plugins = true, true }

func TestHold_RotationDuringHold(t *testing.T) {
	playHold(t, 1, 2, func(s *scenario) {
		s.patchOnly(sysctl(model.SettingLosesDevice), "w-2")
		s.push("a sysctl for w-2")
		s.requireHeld("w-2 had 2", "w-2")
		s.awaitOperation(s.signRotation(s.cluster, secretbundle.AuthorityKubernetes), clusterstate.OperationCompleted)
	}, withPlugins)
}

func TestHold_SkipGatesElsewhereKeepsTheHold(t *testing.T) {
	playHold(t, 1, 3, func(s *scenario) {
		s.commit(sysctl(model.SettingLosesDevice))
		s.requireHeld("cp-1 had 2", "cp-1")
		s.signAction("reboot", "w-3", "    skipGates: true\n")
		s.sleep(time.Hour)
		require.Equal(s.t, []string{"cp-1"}, s.hurtMachines())
	}, withPlugins)
}

func TestHold_SkipGatesElsewhereKeepsTheFailure(t *testing.T) {
	playHold(t, 1, 2, func(s *scenario) {
		s.patchOnly(sysctl(model.SettingLosesDevice), "w-2")
		s.push("a sysctl for w-2")
		s.requireHeld("w-2 had 2", "w-2")
		s.signAction("reboot", "w-1", "    skipGates: true\n")
		s.sleep(time.Hour)
		require.Equal(s.t, "Degraded", s.read().Health.Status)
	}, withPlugins)
}

func TestHold_RevertWhileAffectedMachineIsDead(t *testing.T) {
	playHold(t, 1, 3, func(s *scenario) {
		s.locked(func() { s.machine("w-1").HurtsWith = "vm.max_map_count" })
		s.pushLive()
		s.awaitCluster("^WorkloadsRegressed")
		s.die("w-1")
		s.awaitCluster(`w-1 is unreachable, so commit \w+ goes no further`)
		s.cluster.live = 0
		s.declare("maxUnavailableWorkers: 2")
		s.sleep(2 * time.Hour)
		require.Equal(s.t, []string{"w-1"}, s.having("vm.max_map_count"))
	}, withPlugins)
}

func TestHold_UnchangedReceiverIsNotBlamed(t *testing.T) {
	playHold(t, 1, 2, func(s *scenario) {
		s.locked(func() { s.cluster.c.Deploy(model.Workload{Name: "web"}, 2) })
		s.sleep(5 * time.Minute)
		s.patchOnly(sysctl(model.SettingStopsMounts), "w-1")
		s.push("an earlier fault of w-1")
		s.requireRecovered()
		const file = "clusters/prod/machines/w-2.yaml"
		s.fleet.bad[file] = s.fleet.files()[file] + "  patches: [{file: ../other.yaml}]\n"
		s.fleet.bad["clusters/prod/other.yaml"] = fileWith("valid")
		s.push("a file for w-2")
		s.sleep(time.Hour)
		findings := s.state().Trial.Findings
		require.Len(s.t, findings, 1)
		require.Equal(s.t, "w-2", findings[0].Machine, "only the changed machine may be blamed")
		require.Equal(s.t, []string{"w-1"}, findings[0].On)
		delete(s.fleet.bad, file)
		delete(s.fleet.bad, "clusters/prod/other.yaml")
		s.push("the revert")
		s.sleep(time.Hour)
		require.Equal(s.t, clusterstate.ResultSuccess, s.read().Sync.Result)
	}, withPlugins)
}

func TestHold_SignedRebootsOfStagedMachines(t *testing.T) {
	playHold(t, 1, 2, func(s *scenario) {
		s.commit(fileWith(model.SettingCrashesPods))
		s.sleep(10 * time.Minute)
		s.awaitOperation(s.signAction("reboot", "cp-1", ""), clusterstate.OperationCompleted)
		s.signAction("reboot", "w-1", "")
		s.sleep(time.Hour)
		require.Equal(s.t, []string{"cp-1"}, s.hurtMachines())
	}, withPlugins, manualReboots)
}

func TestHold_SignedRebootsAfterTheCanary(t *testing.T) {
	playHold(t, 1, 4, func(s *scenario) {
		s.locked(func() {
			for _, name := range []string{"w-2", "w-3", "w-4"} {
				s.machine(name).HurtsWith = "valid"
			}
		})
		s.patchOnly(fileWith("valid"), "w-1", "w-2", "w-3", "w-4")
		s.push("a file for the workers")
		s.awaitOperation(s.follow("reboot w-1"), clusterstate.OperationCompleted)
		s.sleep(10 * time.Minute)
		for _, name := range []string{"w-2", "w-3", "w-4"} {
			s.signAction("reboot", name, "")
		}
		s.sleep(time.Hour)
		require.Len(s.t, s.hurtMachines(), 1)
	}, withPlugins, manualReboots)
}

// Without leader election, or with another lease name, the old Lease stays and is never renewed.
func TestHold_AbandonedLeaseDoesNotHangApply(t *testing.T) {
	playHold(t, 3, 0, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.locked(func() { s.cluster.c.Plugins = false })
		s.sleep(time.Hour)
		s.bump("v1.13.7", "v1.36.2")
		s.requireApplied(clusterstate.ResultSuccess, "")
	}, withElection, withoutAgent)
}

func TestHold_SecondBadVersionKeepsAManager(t *testing.T) {
	playHold(t, 3, 0, func(s *scenario) {
		s.locked(s.machine("cp-1").TakeManagerLease) // It leads etcd, so an etcd follower goes last.
		s.hurtingUpgrade(model.FlagStopsManager)
		s.awaitCluster("^ControllerManagerUnproved")
		require.Equal(t, "cp-3", s.state().Handover.Machine)
		s.locked(func() { s.cluster.c.HurtingImages["v1.13.8"] = model.FlagStopsManager })
		s.bump("v1.13.8", "v1.36.2")
		s.sleep(time.Hour)
		s.requireWorkingManager()
	}, withElection)
}

func TestHold_ApplyEndsAtUnprovedManager(t *testing.T) {
	playHold(t, 3, 1, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		fatalManagers[0].commit(s, model.FlagStopsManager)
		s.requireApplied(clusterstate.ResultFailure, "ControllerManagerUnproved")
		s.declare("workloads: {ignore: [kube-system/kube-controller-manager]}")
		s.apply(nil) // It must end although the controller managers now crash in turn.
		require.Len(s.t, s.having(model.FlagStopsManager), 3)
	}, withElection, withoutAgent)
}

func TestHold_ModuleWhileItsImageWaits(t *testing.T) {
	playHold(t, 1, 1, func(s *scenario) {
		s.bump("v1.14.1", "v1.36.2")
		s.requireSuccess()
		installs := len(s.calls("install"))
		s.freezeFor(time.Hour)
		s.cluster.versions = versions{"v1.14.2", "v1.36.2"}
		s.commit("machine: {kernel: {modules: [{name: " + model.MisspelledModule + "}]}}")
		s.sleep(3 * time.Hour)
		require.Greater(s.t, len(s.calls("install")), installs, "the image never arrives")
	})
}

func TestHold_PauseAndObserveKeepTheHold(t *testing.T) {
	playHold(t, 1, 2, func(s *scenario) {
		s.commit(sysctl(model.SettingLosesDevice))
		s.awaitStatus("cp-1", "^CheckingWorkloads")
		s.pauseCluster()
		s.sleep(20 * time.Minute)
		delete(s.fleet.bad, "clusters/prod/cluster.yaml")
		s.enterObserveMode()
		s.sleep(20 * time.Minute)
		s.setSpec("")
		s.requireHeld("cp-1 had 2", "cp-1")
	}, withPlugins)
}

func TestHold_ScaleDuringHold(t *testing.T) {
	playHold(t, 1, 3, func(s *scenario) {
		s.locked(func() { s.cluster.c.Deploy(model.Workload{Name: "web"}, 3) })
		s.sleep(5 * time.Minute)
		s.commit(fileWith(model.SettingStopsMounts))
		s.requireHeld("MountDevice failed", "cp-1", "w-1")
		s.locked(func() { s.cluster.c.Workloads[0].Redeploy(3, false) })
		s.sleep(2 * time.Hour)
		require.Equal(s.t, []string{"cp-1", "w-1"}, s.hurtMachines())
	}, withPlugins)
}

func TestHold_ApplyEndsWhileUpgradeIsHeld(t *testing.T) {
	playHold(t, 1, 2, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.hurtingUpgrade(model.SettingLosesDevice)
		s.requireApplied(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.pushLive()
		s.requireApplied(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.freezeFor(24 * time.Hour)
		s.bump("v1.13.8", "v1.36.2")
		require.NotEqual(s.t, clusterstate.ResultSuccess, s.apply(nil).Sync.Result)
	}, withPlugins, withoutAgent)
}

func TestHold_KubernetesRevertEndsTheHold(t *testing.T) {
	playHold(t, 1, 2, func(s *scenario) {
		s.locked(func() { s.cluster.c.HurtingImages["ghcr.io/siderolabs/kubelet:v1.36.3"] = model.SettingCrashesPods })
		s.bump("v1.13.6", "v1.36.3")
		s.requireHeld("node-agent", "cp-1")
		s.bump("v1.13.6", "v1.36.2")
		s.pushLive()
		s.sleep(2 * time.Hour)
		require.Len(s.t, s.having("vm.max_map_count"), 3)
	}, withPlugins)
}

func TestHold_ConfigRevertDuringPendingUpgrade(t *testing.T) {
	playHold(t, 1, 2, func(s *scenario) {
		s.commit(sysctl(model.SettingLosesDevice))
		s.requireHeld("cp-1 had 2", "cp-1")
		s.bump("v1.13.7", "v1.36.3")
		s.sleep(2 * time.Hour)
		require.Equal(s.t, []string{"cp-1"}, s.hurtMachines())
		s.commit("")
		s.requireRecovered()
		require.Empty(s.t, s.each(s.cluster.behind))
	}, withPlugins)
}

func TestHold_FaultThatOutlastsItsRevertStaysReported(t *testing.T) {
	playHold(t, 1, 2, func(s *scenario) {
		s.commit(sysctl(model.SettingLosesDevice))
		s.requireHeld("cp-1 had 2", "cp-1")
		s.locked(func() { s.machine("cp-1").HurtsWith = "version" }) // Every config has that key.
		s.commit("")
		s.requireSuccess()
		s.commit(sysctl(model.SettingLosesDevice))
		s.awaitCluster("^WorkloadsRegressed")
		require.Equal(s.t, []string{"cp-1"}, s.having(model.SettingLosesDevice), "the damaged machine does not pass the same change")
		s.commit("")
		s.requireSuccess()
		s.pushLive()
		s.requireSuccess()
		require.Equal(s.t, "Degraded WorkloadsRegressed", s.problems())
		s.locked(func() { s.machine("cp-1").HurtsWith = "" })
		s.sleep(time.Minute)
		s.requireRecovered()
	}, withPlugins)
}

func TestHold_RevertForTheDrainedMachineOnly(t *testing.T) {
	playHold(t, 1, 4, func(s *scenario) {
		s.patchOnly(fileWith(model.SettingStopsMounts), "w-1", "w-2", "w-3", "w-4")
		s.push("a file for the workers")
		s.requireHeld("MountDevice", "w-1")
		delete(s.fleet.bad, "clusters/prod/machines/w-2.yaml")
		s.push("no file for w-2")
		s.sleep(2 * time.Hour)
		require.Equal(s.t, []string{"w-1"}, s.hurtMachines(), "%v", s.read().Sync.CommitOutcome)
	}, withPlugins, withWeb)
}

func TestHold_ShutdownOfTheCheckedMachine(t *testing.T) {
	playHold(t, 1, 2, func(s *scenario) {
		s.patchOnly(sysctl(model.SettingLosesDevice), "w-2")
		s.push("a sysctl for w-2")
		s.awaitStatus("w-2", "^CheckingWorkloads")
		s.awaitOperation(s.signAction("shutdown", "w-2", ""), clusterstate.OperationShutDown)
		s.sleep(30 * time.Minute)
		require.NotEqual(s.t, clusterstate.ResultSuccess, s.read().Sync.Result)
		s.power(true, "w-2")
		s.requireHeld("w-2 had 2", "w-2")
	}, withPlugins)
}

func TestHold_SignedRebootsAndMounts(t *testing.T) {
	playHold(t, 1, 3, func(s *scenario) {
		s.patchOnly(fileWith(model.SettingStopsMounts), "w-1", "w-2", "w-3")
		s.push("a file for the workers")
		s.awaitOperation(s.follow("reboot w-1"), clusterstate.OperationCompleted)
		s.sleep(10 * time.Minute)
		s.follow("reboot w-2")
		s.sleep(time.Hour)
		require.Equal(s.t, []string{"w-1"}, s.hurtMachines(), statetest.Message(s.state().Ready))
	}, withPlugins, withWeb, manualReboots)
}

func withWeb(s *scenario) { s.cluster.c.Deploy(model.Workload{Name: "web"}, 3) }

func TestHold_ClusterShutdownOnlyPostponesTheReport(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.startWeb(2)
		s.locked(func() { s.cluster.c.LateAfter = 0 })
		s.commitToWorkers(sysctl(model.SettingFailsLate))
		s.awaitStatus("w-1", "^CheckingWorkloads.*shop/web")
		op := s.signClusterShutdown(s.cluster)
		s.awaitStep(op, clusterstate.ShutdownOff)
		s.sleep(time.Hour)
		s.powerUp("cp-1", "w-1")
		s.sleep(2 * time.Minute)
		require.False(s.t, regressed(s.state(), "w-1"), "the pods may need a machine that is still off")
		s.powerUp("w-2")
		s.awaitOperation(op, clusterstate.OperationCompleted)
		require.False(s.t, regressed(s.state(), "w-1"), "the pods have had no time to start")
		s.requireRegressed()
		require.Equal(s.t, []string{"w-1"}, s.hurtMachines())
	})
}

func TestHold_ClusterShutdownIsNoSettlingTime(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.startWeb(2)
		s.locked(func() { s.cluster.c.LateAfter = 24 * time.Hour })
		s.commitToWorkers(sysctl(model.SettingFailsLate))
		s.awaitCluster("^CheckingWorkloads.*watching")
		op := s.signClusterShutdown(s.cluster)
		s.awaitStep(op, clusterstate.ShutdownOff)
		s.powerUp("cp-1")
		s.sleep(4 * time.Minute)
		s.powerUp("w-1", "w-2")
		s.awaitOperation(op, clusterstate.OperationCompleted)
		s.sleep(time.Minute)
		s.locked(func() { s.cluster.c.LateAfter = 0 })
		s.requireRegressed()
	})
}
