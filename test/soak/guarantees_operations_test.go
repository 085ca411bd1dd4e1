package soak

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// In these scenarios, an operation or a person acts on a machine during a rollout.

func TestCanary_FailureAfterASignedRebootStopsTheChange(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		reboots string
		waits   string
		then    func(*scenario)
	}{
		"the freeze ends": {"", "w-1 is failing; repair it", func(s *scenario) { s.declare("maxUnavailableWorkers: 3") }},
		"a live change follows": {"manual", "the rollout is stopped at w-1", func(s *scenario) {
			s.fleet.bad["clusters/prod/all.yaml"] = `machine: {sysctls: {vm.swappiness: "10"}}`
			s.declare("maxUnavailableWorkers: 3")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 4, func(s *scenario) {
				s.freezeFor(24 * time.Hour)
				s.patchOnly(fileWith(model.SettingStopsBoot), "w-1", "w-2", "w-3", "w-4")
				s.push("a bad patch")
				s.signAction("reboot", "w-1", "")
				s.sleep(30 * time.Minute)
				c.then(s)
				s.sleep(30 * time.Minute)
				require.Equal(s.t, []string{"w-1"}, s.having(model.SettingStopsBoot))
				s.awaitStatus("w-2", c.waits)
			}, withReboots(c.reboots))
		})
	}
}

func TestCanary_FailureOutlastsAnotherCommit(t *testing.T) {
	t.Parallel()
	for file, patch := range map[string]string{
		"all.yaml":  `machine: {sysctls: {vm.swappiness: "10"}}`,
		"pool.yaml": strings.Replace(fileWith(model.SettingStopsBoot), "0o644", "0o600", 1),
	} {
		t.Run(file, func(t *testing.T) {
			play(t, 1, 4, func(s *scenario) {
				s.declare("maxUnavailableWorkers: 3")
				s.patchOnly(fileWith(model.SettingStopsBoot), "w-1", "w-2", "w-3", "w-4")
				s.push("a bad patch")
				s.await("the boot", func(*clusterstate.State) bool { return s.machine("w-1").Active.Has(model.SettingStopsBoot) })
				s.sleep(3 * time.Minute)
				s.fleet.bad["clusters/prod/"+file] = patch
				s.push("a commit that does not help")
				require.False(s.t, s.until(40*time.Minute, func() bool { return len(s.having(model.SettingStopsBoot)) > 1 }))
				s.commit("")
				s.awaitConverged()
			})
		})
	}
}

func TestCanary_PendingChangeIsNoRepair(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.freezeFor(24 * time.Hour)
		s.commit(fileWith(model.SettingStopsBoot))
		s.sleep(2 * time.Minute)
		s.hang("etcd", "cp-1", "cp-2")
		s.sleep(10 * time.Minute)
		require.Empty(s.t, s.having(model.SettingStopsBoot))
	})
}

func TestCanary_RepairRestoresQuorumBesideADeadMember(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		all := s.cluster.names()
		s.locked(func() {
			for _, name := range all {
				s.patchByHand(s.machine(name), etcdFlag(model.FlagStopsEtcd))
			}
		})
		s.power(false, all...)
		s.power(true, all[:2]...)
		s.sleep(5 * time.Minute)
		s.signAction("reboot", "cp-1", "")
		s.sleep(10 * time.Minute)
		s.signAction("reboot", "cp-2", "")
		s.await("quorum", func(*clusterstate.State) bool { return s.cluster.c.Quorums() == 1 })
	}, withReboots("manual"))
}

func TestCanary_FreezeUnstagesAfterAFailedDrain(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.holdDrain("w-1")
		s.patchOnly(fileWith("good"), "w-1", "w-2")
		s.push("a patch")
		s.awaitStatus("w-1", "was not rebooted")
		s.freezeFor(24 * time.Hour)
		s.sleep(3 * time.Minute)
		require.Empty(s.t, s.having("good"))
	})
}

func TestDrain_InstalledWaveReturnsOneAtATime(t *testing.T) {
	t.Parallel()
	play(t, 1, 4, func(s *scenario) {
		s.bump("v1.13.7", "v1.36.2")
		s.await("the installs", func(state *clusterstate.State) bool {
			return len(state.Wave()) == 2 && state.Wave()[0].Node.Installs > 0 && state.Wave()[1].Node.Installs > 0
		})
		s.enterObserveMode()
		s.awaitCordons()
		s.declare("")
		s.freezeFor(time.Hour)
		s.setSpec("")
		s.sleep(30 * time.Minute)
		require.Equal(s.t, "[[1]]", s.waves("reboot"))
		s.awaitUpgraded()
		require.Equal(s.t, "[[1] [2] [3] [4]]", s.waves("reboot"))
	}, inWavesOf(2))
}

func TestCanary_SignedRebootsWaitForEachOther(t *testing.T) {
	t.Parallel()
	for _, order := range [][]string{{"w-1", "w-2"}, {"w-2", "w-1"}} {
		t.Run(order[0], func(t *testing.T) {
			play(t, 1, 3, func(s *scenario) {
				s.setDatabase("ready: false")
				s.declare(databaseGate)
				s.freezeFor(24 * time.Hour)
				s.commit(fileWith("good"))
				first, second := s.signAction("reboot", order[0], ""), s.signAction("reboot", order[1], "")
				s.sleep(2 * time.Minute)
				s.setDatabase("ready: true")
				s.awaitOperation(first, clusterstate.OperationCompleted)
				s.awaitOperation(second, clusterstate.OperationCompleted)
				require.Equal(s.t, []string{"w-1", "w-2"}, s.having("good"))
			})
		})
	}
}

func TestCanary_SignedRebootBesideADeadWorker(t *testing.T) {
	t.Parallel()
	play(t, 1, 3, func(s *scenario) {
		s.die("w-3")
		s.freezeFor(24 * time.Hour)
		s.commit(fileWith("good"))
		s.awaitOperation(s.follow("node reboot w-2"), clusterstate.OperationCompleted)
		require.Equal(s.t, []string{"w-2"}, s.having("good"))
	})
}

func TestCanary_SignedRebootSaysThatItLacksTheChange(t *testing.T) {
	t.Parallel()
	play(t, 1, 3, func(s *scenario) {
		s.commit(fileWith("good"))
		s.awaitStatus("w-1", "^RebootRequired: a config change is staged")
		s.sleep(time.Minute)
		s.die("w-1")
		op := s.awaitOperation(s.signAction("reboot", "w-2", ""), clusterstate.OperationCompleted)
		require.Contains(s.t, display.Text(op.Message), "it does not have the config change")
		s.awaitStatus("w-2", "w-1 is unreachable; start it, or pause it")
	}, withReboots("manual"))
}

func TestCanary_ConfigThatIsNotStagedHoldsNothingUp(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.killBeforeCall("config-stage", 1)
		s.patchOnly(fileWith("first"), "w-1")
		s.push("a patch")
		s.await("the intent", func(state *clusterstate.State) bool { return state.Machines["w-1"].StagedDigest != "" })
		s.commit("")
		s.sleep(10 * time.Minute)
		s.patchOnly(fileWith("second"), "w-2")
		s.push("another patch")
		s.awaitConverged()
		require.Equal(s.t, []string{"w-2"}, s.having("second"))
	})
}

func TestCanary_RevertUnstagesBesideADeadWorker(t *testing.T) {
	t.Parallel()
	play(t, 1, 3, func(s *scenario) {
		s.commit(fileWith(model.SettingStopsBoot))
		s.awaitStatus("w-1", "^RebootRequired: a config change is staged")
		s.die("w-3")
		s.commit("")
		s.sleep(3 * time.Minute)
		require.Empty(s.t, s.having(model.SettingStopsBoot))
	}, withReboots("manual"))
}

func TestDrain_FinishesAfterItsCordonIsTakenOver(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*scenario){
		"config":  func(s *scenario) { s.pushReboot() },
		"upgrade": func(s *scenario) { s.bump("v1.13.7", "v1.36.2") },
		"signed":  func(s *scenario) { s.signAction("reboot", "w-1", "") },
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 2, func(s *scenario) {
				release := s.holdDrain("w-1")
				start(s)
				s.awaitCordons("w-1")
				s.sleep(20 * time.Second)
				s.setCordon("w-1", true, "")
				s.sleep(20 * time.Second)
				release()
				s.sleep(10 * time.Minute)
				require.Contains(s.t, s.calls("reboot"), "w-1")
				s.awaitCordons("w-1")
			})
		})
	}
}

func TestDrain_AfterAnInstallIsRetried(t *testing.T) {
	t.Parallel()
	for name, then := range map[string]func(*scenario){
		"later": func(*scenario) {},
		"after a revert": func(s *scenario) {
			s.sleep(time.Hour)
			s.bump("v1.13.6", "v1.36.2")
			s.sleep(5 * time.Minute)
			s.awaitStatus("w-1", "^DrainFailed")
			s.declare("drain: {timeout: 30m}")
		},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 2, func(s *scenario) {
				s.slowInstaller("w-1")
				s.bump("v1.13.7", "v1.36.2")
				s.awaitStatus("w-1", "installing")
				s.enterObserveMode()
				s.awaitCordons()
				release := s.holdDrain("w-1")
				s.setSpec("")
				s.awaitStatus("w-1", "^DrainFailed")
				s.awaitCordons()
				then(s)
				release()
				s.await("the reboot", func(*clusterstate.State) bool { return s.machine("w-1").Version == "v1.13.7" })
				s.awaitCordons()
				require.Equal(s.t, []string{"cp-1", "w-1"}, s.calls("install")[:2])
			})
		})
	}
}
