package soak

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// Each of these scenarios is the minimized history of a seed in which two features met.

// stopsKubeletAtBoot needs a reboot, after which the Talos API works and the kubelet does not.
var stopsKubeletAtBoot = "machine: {kubelet: {extraArgs: {" + model.FlagStopsKubelet + ": '1'}}, files: [{path: /var/harm, op: create, permissions: 0o644, content: x}]}"

func TestFailure_SurvivesACARotation(t *testing.T) {
	t.Parallel()
	for _, reboots := range []string{"automatic", "manual"} {
		t.Run(reboots, func(t *testing.T) {
			play(t, 1, 2, func(s *scenario) {
				s.declare("maxUnavailableWorkers: 2")
				s.patchOnly(stopsKubeletAtBoot, "w-1", "w-2")
				s.push("a bad patch")
				if reboots == "manual" {
					s.awaitStatus("w-1", "^RebootRequired: a config change is staged")
					s.power(false, "w-1")
					s.power(true, "w-1")
				}
				s.await("the boot", func(*clusterstate.State) bool { return s.machine("w-1").Active.Has(model.FlagStopsKubelet) })
				s.sleep(3 * time.Minute)
				s.signRotation(s.cluster, secretbundle.AuthorityTalos)
				s.sleep(40 * time.Minute)
				require.NotContains(s.t, s.having(model.FlagStopsKubelet), "w-2")
				require.Equal(s.t, reboots == "manual", s.machine("w-1").Active.Has(model.FlagStopsKubelet))
			}, withReboots(reboots))
		})
	}
}

// Talos reports no persistent config after a boot, so a try can look like a stored config.
func TestTry_OutlivesItsRollout(t *testing.T) {
	t.Parallel()
	for _, pause := range []time.Duration{time.Minute, 10 * time.Minute} {
		t.Run(pause.String(), func(t *testing.T) {
			play(t, 1, 0, func(s *scenario) {
				m := s.machine("cp-1")
				s.commit(apiServerFlag("valid"))
				s.await("the try", func(*clusterstate.State) bool { return m.BeforeTry != nil })
				s.cluster.paused = "cp-1"
				s.push("a pause")
				s.sleep(pause)
				s.cluster.paused = ""
				s.push("the end of the pause")
				s.awaitReady()
				require.True(s.t, m.Persistent.Has("valid"))
				_, text := s.notices(time.Minute)
				require.NotContains(s.t, text, "manual change")
			})
		})
	}
}

func TestRemedy_UpgradeWaitsForAnotherMember(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.breakImage(":v1.13.7", model.ImageFailsInstall)
		s.bump("v1.13.7", "v1.36.2")
		s.awaitCluster("to try again, .*'ichor node upgrade cp-2 --cluster prod'")
		s.die("cp-3")
		s.awaitStatus("cp-2", `'ichor node upgrade cp-2 --cluster prod' \(once etcd on cp-3 is healthy\)`)
	})
}

// A machine that has never been in sync is not still starting once a change has broken it.
func TestFailure_OfANewMachineIsReported(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.breakImage("kube-apiserver:v1.36.3", model.ImageNeverReady)
		s.bump("v1.13.6", "v1.36.3")
		s.await("the step", func(state *clusterstate.State) bool {
			return state.Upgrade != nil && statetest.Alone(state).Component != nil
		})
		s.hosts[0].process.kill("for the edit")
		s.editState(func(state *clusterstate.State) { state.Machines["cp-1"].LastReconciled = time.Time{} })
		s.awaitCluster("did not finish")
		s.sleep(time.Minute)
		require.Equal(s.t, "Degraded", s.read().Health.Status)
	})
}

func TestCordon_OfAPausedMachineIsReported(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.signAction("reboot", "w-1", "")
		s.awaitCall("reboot", "w-1")
		s.cluster.paused = "w-1"
		s.push("a pause")
		s.sleep(5 * time.Minute)
		require.Contains(s.t, fmt.Sprint(s.read().Problems), "the machine is paused")
	})
}

func TestRemedy_UpgradeWaitsForAConfigChange(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.breakImage(":v1.13.7", model.ImageFailsInstall)
		s.bump("v1.13.7", "v1.36.2")
		s.awaitCluster("to try again, .*'ichor node upgrade cp-1 --cluster prod'")
		s.commit(sysctl("first")) // Talos shows a stored config only once one was applied in this boot.
		s.sleep(3 * time.Minute)
		s.commit(sysctl("good"))
		s.awaitCluster(`'ichor node upgrade cp-1 --cluster prod' \(once its config change has finished\)`)
	})
}

func TestRemedy_UpgradeRepairsAMachineThatHangsAfterItsInstall(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.bump("v1.13.7", "v1.36.2")
		s.await("the install", func(state *clusterstate.State) bool {
			return state.LoneIntent() != nil && state.LoneIntent().Action == "install"
		})
		s.sleep(5 * time.Second)
		s.hang("etcd", "cp-1")
		s.sleep(10 * time.Minute)
		s.awaitOperation(s.follow("node upgrade cp-1"), clusterstate.OperationCompleted)
		s.awaitUpgraded()
	})
}

func TestUpgrade_InstallSurvivesAPauseAndARevert(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.cluster.paused = "w-2"
		s.slowInstaller("w-1")
		s.bump("v1.13.7", "v1.36.2")
		s.await("the install", func(state *clusterstate.State) bool { return state.Machines["w-1"].InstalledOn != "" })
		s.cluster.paused = "w-1"
		s.bump("v1.13.6", "v1.36.2")
		s.sleep(10 * time.Minute)
		require.NotContains(s.t, s.calls("reboot"), "w-1")
		require.Contains(s.t, statetest.Describe(s.state().Machines["w-1"].Conditions), "Talos v1.13.7 is installed and starts at the next boot")

		s.cluster.paused = ""
		s.push("the end of the pause")
		s.await("the end of the upgrade", func(state *clusterstate.State) bool { return state.Upgrade == nil })
		require.True(s.t, s.machine("w-1").RunsDefault(), "no later reboot changes its version")
		require.Contains(s.t, statetest.Describe(s.state().Machines["w-1"].Conditions), "Ahead")
	})
}

func TestUpgrade_ContinuesBesideAWorkerThatDiedInItsDrain(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.holdDrain("w-1")
		s.patchOnly(fileWith("good"), "w-1")
		s.push("a patch")
		s.awaitCordons("w-1")
		s.die("w-1")
		s.bump("v1.13.6", "v1.36.3")
		s.await("the API server", func(*clusterstate.State) bool {
			return imagename.ReleaseOf(s.machine("cp-1").Active.Images.APIServer) == "v1.36.3"
		})
	})
}

func TestCanary_NothingIsStagedWithoutRoom(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.commit(fileWith("good"))
		s.sleep(30 * time.Minute)
		require.Equal(s.t, []string{"cp-1", "w-2"}, s.having("good"))
		s.awaitOperation(s.follow("node reboot w-1"), clusterstate.OperationCompleted)
		s.awaitReady()
	}, func(s *scenario) { s.cluster.dedicated, s.cluster.tainted = true, "w-2" })
}

func TestRotation_SignedAgainDuringARollout(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		op := s.stopAt(s.signRotation(s.cluster, secretbundle.AuthorityKubernetes), clusterstate.RotationAccept, "w-2")
		s.powerOn("w-2")
		release := s.holdDrain("w-1")
		s.commit(fileWith("good"))
		s.cluster.rotations.pending = false
		s.control(s.cluster, op, false, "")
		s.await("a drain", func(state *clusterstate.State) bool {
			return statetest.Alone(state).Rollout != nil && statetest.Alone(state).Rollout.Phase == "drain"
		})
		again := s.signRotation(s.cluster, "")
		s.sleep(2 * time.Minute)
		release()
		s.awaitRotated(again)
		s.awaitReady()
	})
}

func TestAlarm_UncordonDoesNotHoldUpTheRepair(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		name := s.signAction("shutdown", "w-1", "")
		s.awaitOperation(name, clusterstate.OperationShutDown)
		s.sleep(2 * time.Minute)
		s.fill(99)
		s.power(true, "w-1")
		s.sleep(10 * time.Minute)
		s.raiseQuotaAndDisarm()
		s.awaitOperation(name, clusterstate.OperationCompleted)
		s.awaitCordons()
	})
}

func TestApply_ObservesAClusterThatHasFinished(t *testing.T) {
	t.Parallel()
	var edge *wantedCluster
	play(t, 3, 2, func(s *scenario) {
		s.w.foreground = func(ctx context.Context, p *process) {
			_, _ = p.agent.ApplyRun(ctx, reconcile.Run{Commit: s.w.git.Tip(), Clusters: []string{"prod", "edge"}, Progress: func(reconcile.ClusterReport) {}})
		}
		<-s.hosts[0].start().done
		s.commit(fileWith("good"))
		run := s.hosts[0].start()
		s.awaitCall("reboot", "cp-2")
		s.locked(func() { edge.c.Machine("cp-1").PowerOff() })
		s.sleep(2 * time.Minute)
		require.False(s.t, readout.Of(s.stateOf(edge.c).Ready).Status)
		<-run.done
		require.Len(s.t, s.having("good"), 5)
	}, func(s *scenario) {
		edge = &wantedCluster{c: s.w.addCluster("edge", 2, sharedKeys(t).Clusters[1]), endpoint: "10.0.2.10", count: 1, reboots: "automatic", machines: map[string]*wantedMachine{}}
		s.want(edge, "cp-1", schema.RoleControlPlane, true)
		s.fleet.clusters, s.noAgent, s.unready = append(s.fleet.clusters, edge), true, true
	})
}

func TestRestore_LeavesABrokenConfigToItsRevert(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.await("a snapshot", func(state *clusterstate.State) bool { return len(state.Backups[backupName].Snapshots) > 0 })
		s.commit(fileWith(model.SettingStopsBoot))
		s.awaitCall("reboot", "cp-1")
		s.sleep(5 * time.Minute)
		require.True(s.t, s.restore(s.cluster, 0, ""))
		s.commit("")
		require.Contains(s.t, display.Text(s.awaitOperation("op-1", clusterstate.OperationPaused).Message), "cp-1 does not finish booting with its config")
		s.awaitStatus("cp-1", "^Ready")
		require.Empty(s.t, s.journal("reset-ephemeral"))
	}, withBackups)
}

func TestRestore_LeavesAFailedRepairToItsRevert(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.awaitFirstSnapshot()
		s.damageEtcd("cp-1")
		s.sleep(10 * time.Minute)
		s.commit(fileWith(model.SettingStopsBoot))
		s.awaitCall("reboot", "cp-1")
		s.sleep(5 * time.Minute)
		s.power(false, "cp-1")
		require.True(t, s.restore(s.cluster, 0, ""))
		paused := s.awaitOperation("op-1", clusterstate.OperationPaused)
		require.Contains(t, display.Text(paused.Message), "unreachable")

		s.power(true, "cp-1")
		s.sleep(time.Minute)
		s.control(s.cluster, paused, true, "")
		s.sleep(5 * time.Minute)
		paused = s.awaitOperation("op-1", clusterstate.OperationPaused)
		require.Contains(t, display.Text(paused.Message), "nothing was changed: cp-1 does not finish booting")

		s.sleep(5 * time.Minute)
		require.Empty(t, s.journal("reset-ephemeral"))

		s.commit("")
		s.await("the revert", func(*clusterstate.State) bool { return !s.machine("cp-1").Active.Has(model.SettingStopsBoot) })
		s.sleep(5 * time.Minute)
		s.control(s.cluster, paused, true, "")
		s.awaitOperation("op-1", clusterstate.OperationCompleted)
	}, withBackups)
}

func TestRestore_ResumesPastAnUnexplainedBoot(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.awaitFirstSnapshot()
		s.breakWith("machine", "cp-1")
		s.locked(func() { s.machine("cp-1").PowerCycle() })
		s.sleep(time.Minute)
		require.True(t, s.restore(s.cluster, 0, ""))
		paused := s.awaitOperation("op-1", clusterstate.OperationPaused)
		require.Contains(t, display.Text(paused.Message), "cp-1 does not finish booting")

		s.control(s.cluster, paused, true, "")
		s.await("the wipe", func(*clusterstate.State) bool { return !s.machine("cp-1").Up() })
		s.breakWith("", "cp-1")
		s.awaitOperation("op-1", clusterstate.OperationCompleted)
	}, withBackups, unreported)
}

func TestRestore_AsksAboutABootAfterItBlamedAConfig(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.awaitFirstSnapshot()
		s.commit(fileWith(model.SettingStopsBoot))
		s.awaitCall("reboot", "cp-1")
		s.sleep(5 * time.Minute)
		s.power(false, "cp-1")
		require.True(t, s.restore(s.cluster, 0, ""))
		s.awaitOperation("op-1", clusterstate.OperationRunning)
		s.power(true, "cp-1")
		s.commit("")
		paused := s.awaitOperation("op-1", clusterstate.OperationPaused)
		require.Contains(t, display.Text(paused.Message), "cp-1 does not finish booting with its config")
		s.awaitStatus("cp-1", "^Ready")

		s.breakWith("machine", "cp-1")
		s.locked(func() { s.machine("cp-1").PowerCycle() })
		s.sleep(time.Minute)
		s.control(s.cluster, paused, true, "")
		s.sleep(5 * time.Minute)

		require.Empty(t, s.journal("reset-ephemeral"))
		require.Contains(t, display.Text(s.awaitOperation("op-1", clusterstate.OperationPaused).Message), "a restore changes no config")
	}, withBackups, unreported)
}

func TestRestore_DoesNotBlameAPendingChange(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.await("a snapshot", func(state *clusterstate.State) bool { return len(state.Backups[backupName].Snapshots) > 0 })
		s.freezeFor(24 * time.Hour)
		s.commit(fileWith("good"))
		s.sleep(5 * time.Minute)
		m := s.machine("cp-1")
		s.locked(func() { // Every config has this key, so the boot hangs whichever one is active.
			m.StopsBootWith = "machine"
			m.PowerCycle()
		})
		s.sleep(20 * time.Minute)
		require.True(s.t, s.restore(s.cluster, 0, ""))
		s.await("the restore's marker", func(state *clusterstate.State) bool { return len(state.Operations) > 0 && state.Operations[0].Marked })
	}, withBackups, unreported)
}
