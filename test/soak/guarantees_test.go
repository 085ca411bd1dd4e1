package soak

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// These scenarios each combine a rollout with one event. docs/guarantees.md has the rules.

// fragile is a setting that stops only the machines that breakWith names.
const fragile = "needs-other-hardware"

func (s *scenario) breakWith(setting string, names ...string) {
	s.locked(func() {
		for _, name := range names {
			s.machine(name).StopsBootWith = setting
		}
	})
}

// patchOnly adds a patch to some machines' files, for the next push.
func (s *scenario) patchOnly(patch string, names ...string) {
	files := s.fleet.files()
	s.fleet.bad["clusters/prod/pool.yaml"] = patch
	for _, name := range names {
		file := "clusters/prod/machines/" + name + ".yaml"
		s.fleet.bad[file] = files[file] + "  patches: [{file: ../pool.yaml}]\n"
	}
}

func (s *scenario) freezeFor(d time.Duration) {
	now := time.Now().UTC()
	freeze := fmt.Sprintf("freezes: [{from: %q, to: %q}]", now.Add(-time.Hour).Format(time.RFC3339), now.Add(d).Format(time.RFC3339))
	s.declare(strings.TrimPrefix(s.cluster.rollout+", "+freeze, ", "))
}

func (s *scenario) awaitCordons(names ...string) {
	s.t.Helper()
	s.await(fmt.Sprint("the cordons of ", names), func(*clusterstate.State) bool {
		return !slices.ContainsFunc(s.cluster.c.Machines, func(m *model.Machine) bool { return m.Node.Unschedulable != slices.Contains(names, m.Name) })
	})
}

func (s *scenario) awaitRollbacks(count int) {
	s.t.Helper()
	s.await("the rollbacks", func(state *clusterstate.State) bool {
		return len(slices.DeleteFunc(state.Flights, func(f clusterstate.Flight) bool { return f.Rollback == nil })) == count
	})
}

func withReboots(policy string) func(*scenario) {
	return func(s *scenario) { s.cluster.reboots = policy }
}

func TestCanary_FreezeStagesNothing(t *testing.T) {
	t.Parallel()
	play(t, 3, 2, func(s *scenario) {
		s.freezeFor(time.Hour)
		s.commit(fileWith(model.SettingStopsBoot))
		s.sleep(30 * time.Minute)
		require.Empty(s.t, s.having(model.SettingStopsBoot))
		s.awaitStatus("w-2", "^RebootRequired: .* it reboots at the end of a freeze")
		s.awaitRollback()
		require.Empty(s.t, s.having(model.SettingStopsBoot))
		require.Len(s.t, s.calls("reboot"), 2, "one machine tests the config, and is rolled back")
	})
}

// A control plane that returns without quorum fails, but the pending change is not its repair.
func TestCanary_PowerCutsInAFreezeStageNothing(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		all := s.cluster.names()
		s.freezeFor(24 * time.Hour)
		s.commit(fileWith(model.SettingStopsBoot))
		s.sleep(time.Minute)
		for _, on := range [][]string{all[:1], all[1:2], all} {
			s.power(false, all...)
			s.sleep(time.Minute)
			s.power(true, on...)
			s.sleep(10 * time.Minute)
			require.Empty(s.t, s.having(model.SettingStopsBoot))
		}
	})
}

func TestCanary_SignedRebootInAFreezeBringsTheChange(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.freezeFor(24 * time.Hour)
		s.commit(fileWith("good"))
		s.awaitOperation(s.follow("node reboot w-2"), clusterstate.OperationCompleted)
		s.awaitStatus("w-2", "^Ready")
		require.Equal(s.t, []string{"w-2"}, s.having("good"))
	})
}

func TestCanary_ManualReboots(t *testing.T) {
	t.Parallel()
	play(t, 3, 3, func(s *scenario) {
		s.commit(fileWith("good"))
		s.awaitStatus("w-3", "^RebootRequired: .* it is staged once w-1 has rebooted with it")
		s.sleep(time.Minute)
		require.Len(s.t, s.having("good"), 2, "one control plane and one worker")

		// The operator prefers another worker, and signs the next reboot before that one has finished.
		s.signAction("reboot", "w-3", "")
		s.await("the reboot", func(*clusterstate.State) bool { return s.machine("w-3").Active.Has("good") })
		require.NotContains(s.t, s.having("good"), "w-1")
		s.awaitOperation(s.signAction("reboot", "w-2", ""), clusterstate.OperationCompleted)
		s.awaitStatus("w-2", "^Ready")

		// The rest of the pool has it staged, even after another commit, so any reboot applies it.
		s.awaitStatus("w-1", "^RebootRequired: a config change is staged")
		s.declare("drain: {timeout: 11m}")
		s.sleep(5 * time.Minute)
		s.power(false, "w-1")
		s.power(true, "w-1")
		s.awaitStatus("w-1", "^Ready")
		require.Len(s.t, s.having("good"), 4)
	}, withReboots("manual"))
}

func TestCanary_ManualRebootThatFailsStopsTheChange(t *testing.T) {
	t.Parallel()
	play(t, 1, 3, func(s *scenario) {
		s.patchOnly(fileWith(model.SettingStopsBoot), "w-1", "w-2", "w-3")
		s.push("a bad patch")
		s.follow("node reboot w-1")
		s.awaitStatus("w-2", "^ChangePending")
		s.sleep(time.Hour)
		require.Equal(s.t, []string{"w-1"}, s.having(model.SettingStopsBoot))
		s.commit("")
		s.awaitStatus("w-1", "^RebootRequired")
		s.awaitOperation(s.follow("node reboot w-1"), clusterstate.OperationCompleted)
		s.awaitReady()
	}, withReboots("manual"))
}

func TestCanary_CommitDuringAWave(t *testing.T) {
	t.Parallel()
	play(t, 1, 12, func(s *scenario) {
		s.pushReboot()
		s.await("the third wave", func(state *clusterstate.State) bool {
			return len(state.Wave()) == 4 && state.Wave()[0].Rollout != nil && state.Wave()[0].Rollout.Phase == "reboot"
		})
		s.patchOnly(fileWith(model.SettingStopsBoot), "w-5", "w-6", "w-7", "w-8", "w-9")
		s.push("a bad patch")
		s.awaitRollbacks(1)
		require.Len(s.t, s.having(model.SettingStopsBoot), 1)
	}, inWavesOf(5))
}

func TestCanary_EachPoolHasItsOwn(t *testing.T) {
	t.Parallel()
	play(t, 1, 6, func(s *scenario) {
		s.patchOnly(kubeletFlag("gpu"), "w-4", "w-5", "w-6")
		s.pushLive()
		s.awaitConverged()
		require.Equal(s.t, "[[1] [2 3] [4] [5 6]]", s.waves("config-try"))
	}, inWavesOf(4))
}

func TestCordon_DrainedWorkersFinish(t *testing.T) {
	t.Parallel()
	for name, event := range map[string]func(*scenario){
		"another dies":         func(s *scenario) { s.die("w-8") },
		"another is cordoned":  func(s *scenario) { s.locked(func() { s.machine("w-8").Node.Unschedulable = true }) },
		"the limit is lowered": func(s *scenario) { s.declare("") },
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 8, func(s *scenario) {
				s.bump("v1.13.7", "v1.36.2")
				s.await("the installs", func(state *clusterstate.State) bool {
					return len(state.Wave()) == 4 && !slices.ContainsFunc(state.Wave(), func(f clusterstate.Flight) bool { return f.Node.Installs == 0 })
				})
				event(s)
				s.sleep(10 * time.Minute)
				require.Contains(s.t, s.waves("reboot"), "[4 5 6 7]")
				require.Empty(s.t, s.each(cordonOf))
			}, inWavesOf(4))
		})
	}
}

func TestCordon_DrainsBackOut(t *testing.T) {
	t.Parallel()
	for _, change := range waveChanges[1:3] {
		for name, c := range map[string]struct {
			event func(*scenario)
			stays []string
		}{
			"budgets block all": {func(*scenario) {}, []string{"w-2"}},
			"a freeze starts":   {func(s *scenario) { s.freezeFor(time.Hour) }, nil},
		} {
			t.Run(change.name+"/"+name, func(t *testing.T) {
				play(t, 1, 4, func(s *scenario) {
					second, third := s.holdDrain("w-2"), s.holdDrain("w-3")
					change.commit(s)
					s.awaitCordons("w-2", "w-3")
					started := time.Now()
					c.event(s)
					s.awaitCordons(c.stays...)
					require.Less(s.t, time.Since(started), 3*time.Minute)
					second()
					third()
					if c.stays == nil {
						s.sleep(30 * time.Minute)
						require.Equal(s.t, "[[1]]", s.waves(change.call))
						require.Equal(s.t, "[[1]]", s.waves("reboot"))
					}
					s.awaitConverged()
				}, inWavesOf(2))
			})
		}
	}
}

func TestCordon_ThatStaysIsAProblem(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.holdDrain("w-1")
		s.pushReboot()
		s.awaitCordons("w-1")
		s.pauseCluster()
		require.Equal(s.t, "Degraded Cordoned", s.problems())
		require.Contains(s.t, s.read().Problems[0].Cause, "the cluster is paused")
		require.Contains(s.t, s.read().Problems[0].Remedy, "once the machine can run pods, run 'kubectl uncordon w-1'")
		s.locked(func() { s.machine("w-1").Node.Unschedulable = false })
		require.Equal(s.t, "Healthy", s.problems())
	})
}

// A control plane has installed its upgrade, and must wait for etcd before it reboots.
func TestCordon_IsRemovedWhileARebootWaits(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.bump("v1.13.7", "v1.36.2")
		s.await("an install", func(state *clusterstate.State) bool {
			return state.Upgrade != nil && statetest.Alone(state).Node != nil && statetest.Alone(state).Node.Installs > 0
		})
		first, other := statetest.Alone(s.state()).Node.Machine, "cp-3"
		s.power(false, other)
		s.awaitCordons()
		require.Empty(s.t, s.calls("reboot"))
		s.power(true, other)
		s.awaitUpgraded()
		require.Equal(s.t, []string{"cordon " + first, "install " + first, "cordon " + first, "reboot " + first}, s.journal("cordon", "install", "reboot")[:4])
	})
}

func TestDrain_WaveLeavesRoomInItsZone(t *testing.T) {
	t.Parallel()
	play(t, 1, 3, func(s *scenario) {
		s.pushReboot()
		s.awaitConverged()
		require.Equal(s.t, "[[1] [2] [3]]", s.waves("reboot"))
	}, inWavesOf(2), func(s *scenario) { s.cluster.c.zones = map[string]string{"w-2": "b", "w-3": "b"} })
}

func TestDrain_IsRepeatedAfterAManualUncordon(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.bump("v1.13.7", "v1.36.2")
		s.awaitStatus("w-1", "installing")
		s.locked(func() { s.machine("w-1").Node.Unschedulable = false })
		s.awaitUpgraded()
		require.Equal(s.t, []string{"cordon w-1", "install w-1", "cordon w-1", "reboot w-1"}, s.journal("cordon", "install", "reboot")[3:7])
	})
}

func TestFailure_WorkersRollBackTogether(t *testing.T) {
	t.Parallel()
	wave := []string{"w-4", "w-5", "w-6", "w-7"}
	for name, then := range map[string]string{"no commit": fileWith(fragile), "revert": "", "correction": fileWith("good")} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 8, func(s *scenario) {
				s.breakWith(fragile, wave...)
				s.commit(fileWith(fragile))
				s.await("a rollback", func(state *clusterstate.State) bool {
					return slices.ContainsFunc(state.Wave(), func(f clusterstate.Flight) bool { return f.Rollback != nil && f.Machine() == "w-4" })
				})
				s.die("w-4")
				s.commit(then)
				s.sleep(10 * time.Minute)
				for _, name := range wave[1:] { // One after another, they would wait for w-4.
					s.locked(func() { require.Empty(s.t, s.machine(name).NotReady(), name) })
				}
				s.sleep(time.Hour)
				require.NotContains(s.t, s.having(fragile), "w-8")
				if then == "" {
					require.Equal(s.t, []string{"w-4"}, s.having(fragile), "the revert reaches every machine that responds")
				}
			}, inWavesOf(4))
		})
	}
}

func TestFailure_ApplyWaitsForTheRollbacks(t *testing.T) {
	t.Parallel()
	play(t, 1, 4, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.breakWith(fragile, "w-2", "w-3")
		s.locked(func() { s.machine("w-3").Delays["away"] = 12 * time.Minute })
		s.commit(fileWith(fragile))
		require.Equal(s.t, clusterstate.ResultFailure, s.apply(nil).Sync.Result)
		require.Equal(s.t, []string{"cp-1", "w-1"}, s.having(fragile))
		require.Empty(s.t, s.each(cordonOf))
	}, inWavesOf(2), withoutAgent)
}

func TestFailure_SurvivesObserveMode(t *testing.T) {
	t.Parallel()
	toggle := func(s *scenario) {
		calls := s.enterObserveMode()
		s.sleep(5 * time.Minute)
		require.Empty(s.t, slices.DeleteFunc(calls(), func(call string) bool { return strings.HasPrefix(call, "Uncordon") }))
		require.Empty(s.t, s.each(cordonOf))
		s.setSpec("")
	}
	t.Run("a revert repairs the API server", func(t *testing.T) {
		play(t, 3, 0, func(s *scenario) {
			s.breakImage(string(render.APIServer)+":v1.36.3", model.ImageNeverReady)
			s.bump("v1.13.6", "v1.36.3")
			s.awaitCluster("^UpgradeStopped")
			toggle(s)
			s.bump("v1.13.6", "v1.36.2")
			s.awaitUpgraded()
		})
	})
	t.Run("no second controller manager breaks", func(t *testing.T) {
		play(t, 3, 0, func(s *scenario) {
			s.breakImage(string(render.ControllerManager)+":v1.36.3", model.ImageNeverReady)
			s.bump("v1.13.6", "v1.36.3")
			s.awaitCluster("^UpgradeStopped")
			toggle(s)
			_, notices := s.notices(time.Hour)
			require.NotRegexp(s.t, "Resolved: .*(is not healthy|failed)", notices)
			require.Equal(s.t, 1, strings.Count(s.each(releasesOf(render.ControllerManager)), "v1.36.3"))
		})
	})
	t.Run("no second worker gets the installer", func(t *testing.T) {
		play(t, 1, 3, func(s *scenario) {
			s.bump("v1.13.7", "v1.36.2")
			s.awaitCordons("w-1")
			s.breakImage(":v1.13.7", model.ImageNeverReady)
			s.awaitCluster("^UpgradeStopped")
			toggle(s)
			s.sleep(time.Hour)
			require.Equal(s.t, "[[1]]", s.waves("install"))
		}, inWavesOf(2))
	})
	t.Run("a wave is rolled back", func(t *testing.T) {
		play(t, 1, 4, func(s *scenario) {
			s.breakWith(fragile, "w-2", "w-3")
			s.commit(fileWith(fragile))
			s.await("the boot", func(*clusterstate.State) bool { return s.machine("w-3").Active.Has(fragile) })
			s.sleep(3 * time.Minute)
			toggle(s)
			s.awaitStatus("w-2", "^RolloutStopped: .* was rolled back")
			s.awaitStatus("w-3", "^RolloutStopped: .* was rolled back")
			require.Equal(s.t, []string{"cp-1", "w-1"}, s.having(fragile))
		}, inWavesOf(2))
	})
	t.Run("an installed worker is drained again", func(t *testing.T) {
		play(t, 1, 2, func(s *scenario) {
			s.slowInstaller("w-1")
			s.bump("v1.13.7", "v1.36.2")
			s.awaitStatus("w-1", "installing")
			s.enterObserveMode()
			s.awaitCordons()
			s.setSpec("")
			s.awaitUpgraded()
			require.Equal(s.t, []string{"cordon w-1", "install w-1", "cordon w-1", "reboot w-1"}, s.journal("cordon", "install", "reboot")[3:7])
		})
	})
}
