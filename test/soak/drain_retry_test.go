package soak

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// drainingChanges are the changes whose failed drains follow the same rule.
var drainingChanges = map[string]func(*scenario){"upgrade": upgradeTalos, "reboot": changeWithReboot}

func eachDrainingChange(t *testing.T, run func(s *scenario, change func(*scenario)), setup ...func(*scenario)) {
	t.Parallel()
	for name, change := range drainingChanges {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 1, func(s *scenario) { run(s, change) }, setup...)
		})
	}
}

func (s *scenario) rebootsOf(machine string) int {
	return len(slices.DeleteFunc(s.calls("reboot"), func(name string) bool { return name != machine }))
}

func (s *scenario) cordonsOf(machine string) (count int) {
	s.locked(func() { count = s.machine(machine).Node.Cordons })
	return count
}

func (s *scenario) dryRunsOf(machine string) (count int) {
	s.locked(func() { count = s.machine(machine).Node.Previews })
	return count
}

// crashUnderBudget starts a crash-looping pod on w-1 that its budget protects.
func (s *scenario) crashUnderBudget() (allowEviction func()) {
	w := s.startWorkload(model.Workload{Name: "api", Pinned: "w-1", MinAvailable: 1, Fails: true}, 1)
	s.locked(func() { s.machine("w-1").TouchedAt = time.Now() })
	return func() { s.locked(func() { w.EvictsUnready = true }) }
}

func (s *scenario) awaitRebootWithin(limit time.Duration) {
	s.t.Helper()
	started := time.Now()
	for s.rebootsOf("w-1") == 0 {
		require.Less(s.t, time.Since(started), limit, "w-1 has not rebooted")
		s.sleep(10 * time.Second)
	}
	s.awaitReady()
	s.awaitCordons()
}

func TestDrainRetry_ContinuesOnceADryRunPasses(t *testing.T) {
	eachDrainingChange(t, func(s *scenario, change func(*scenario)) {
		release := s.holdDrain("w-1")
		change(s)
		s.awaitStatus("w-1", "^DrainFailed: .*shop/web")
		s.sleep(2 * time.Hour)
		require.Equal(s.t, 1, s.cordonsOf("w-1"))
		require.Empty(s.t, s.each(cordonOf))
		require.InDelta(s.t, 23, s.dryRunsOf("w-1"), 2, "there is one dry run every five minutes")

		release()
		s.awaitRebootWithin(10 * time.Minute)
		s.requireSuccess()
		dryRuns := s.dryRunsOf("w-1")
		s.sleep(20 * time.Minute)
		require.Equal(s.t, dryRuns, s.dryRunsOf("w-1"))
	})
}

func TestDrainRetry_WithoutAgent(t *testing.T) {
	eachDrainingChange(t, func(s *scenario, change func(*scenario)) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		release := s.holdDrain("w-1")
		change(s)
		s.requireApplied(clusterstate.ResultFailure, "DrainFailed")

		require.Equal(s.t, 1, s.cordonsOf("w-1"))
		s.requireApplied(clusterstate.ResultFailure, "DrainFailed")
		require.Equal(s.t, 2, s.cordonsOf("w-1"), "each run makes one attempt")

		release()
		s.requireApplied(clusterstate.ResultSuccess, "")
		require.Equal(s.t, 1, s.rebootsOf("w-1"))
	}, withoutAgent)
}

// A CI job may run 'ichor apply' for every commit of a bot.
func TestDrainRetry_RunsShareTheBound(t *testing.T) {
	eachDrainingChange(t, func(s *scenario, change func(*scenario)) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		release := s.holdDrain("w-1")
		change(s)
		for range 5 {
			s.requireApplied(clusterstate.ResultFailure, "DrainFailed")
			s.pushLive()
		}
		require.Equal(s.t, 3, s.cordonsOf("w-1"))

		release()
		s.typed("ichor node retry w-1 --cluster prod")
		s.requireApplied(clusterstate.ResultSuccess, "")
		require.Equal(s.t, 1, s.rebootsOf("w-1"))
	}, withoutAgent)
}

func TestDrainRetry_NewSettingsEndTheCountEvenIfReverted(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.holdDrain("w-1")
		changeWithReboot(s)
		s.awaitStatus("w-1", "^DrainFailed")
		s.hang("kubelet", "cp-1") // No drain starts meanwhile.
		s.sleep(5 * time.Minute)
		require.NotNil(s.t, s.state().Machines["w-1"].FailedDrain)

		for _, settings := range []string{"automatic, drain: {force: true}", s.cluster.reboots} {
			s.cluster.reboots = settings
			s.push("other drain settings")
			s.sleep(2 * time.Minute)
			require.Nil(s.t, s.state().Machines["w-1"].FailedDrain)
		}
	}, unreported)
}

const repeatedOnRequest = "^DrainFailed: .*attempts, the drain is repeated only on request.*ichor node retry w-1.*--skip-drain"

// Each pod passes its own dry run, but the budget lets only one go, which then has no room.
func TestDrainRetry_StopsAfterThreeOutages(t *testing.T) {
	eachDrainingChange(t, func(s *scenario, change func(*scenario)) {
		api := s.startWorkload(model.Workload{Name: "api", Pinned: "w-1", MinAvailable: 1}, 2)
		wiki := s.startWorkload(model.Workload{Name: "wiki", Pinned: "w-1"}, 1)
		s.sleep(time.Minute)
		var down time.Duration
		s.eachSecond(func() {
			if ready, _ := wiki.Ready(); ready == 0 {
				down += time.Second
			}
		})
		change(s)
		s.sleep(6 * time.Hour)
		s.awaitStatus("w-1", repeatedOnRequest)
		require.Equal(s.t, 3, s.cordonsOf("w-1"))
		s.locked(func() { require.Less(s.t, down, 35*time.Minute) })

		s.retryAsPrinted("w-1")
		s.sleep(time.Hour)
		s.awaitStatus("w-1", repeatedOnRequest)
		require.Equal(s.t, 4, s.cordonsOf("w-1"), "a retry is one attempt")

		s.locked(func() { api.MinAvailable = 0 })
		s.retryAsPrinted("w-1")
		s.awaitRebootWithin(10 * time.Minute)
		s.requireSuccess()
		require.Nil(s.t, s.state().Machines["w-1"].FailedDrain)
	})
}

// holdVolumeOf fails the drains of a machine, although their dry runs pass.
func (s *scenario) holdVolumeOf(name string) (release func()) {
	s.locked(func() { s.machine(name).Node.Attached = "pv-data" })
	return func() { s.locked(func() { s.machine(name).Node.Attached = "" }) }
}

func TestDrainRetry_NothingElseResetsTheBound(t *testing.T) {
	eachDrainingChange(t, func(s *scenario, change func(*scenario)) {
		release := s.holdVolumeOf("w-1")
		change(s)
		s.awaitStatus("w-1", repeatedOnRequest)
		for _, event := range []func(){func() { s.pushLive() }, s.restartAgent, func() { s.freezeFor(10 * time.Minute) }} {
			event()
			s.sleep(30 * time.Minute)
			s.awaitStatus("w-1", repeatedOnRequest)
			require.Equal(s.t, 3, s.cordonsOf("w-1"))
		}
		release()
		require.Empty(s.t, s.converge(patience), "the scripted operator follows the status")
		require.Equal(s.t, 1, s.rebootsOf("w-1"))
	})
}

// Each commit ends the drain before its timeout.
func TestDrainRetry_FrequentCommitsDoNotRepeatABlockedDrain(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.holdDrain("w-1")
		changeWithReboot(s)
		for range 12 {
			s.sleep(8 * time.Minute)
			s.pushLive()
		}
		s.awaitStatus("w-1", repeatedOnRequest)
		require.Equal(t, 3, s.cordonsOf("w-1"))
	})
}

func TestDrainRetry_ALaterChangeHasAllItsAttempts(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.holdVolumeOf("w-1")
		s.commitToWorkers(fileWith("valid"))
		s.awaitStatus("w-1", repeatedOnRequest)
		s.commitToWorkers("")
		s.awaitReady()
		require.Nil(t, s.state().Machines["w-1"].FailedDrain)

		s.sleep(24 * time.Hour)
		upgradeTalos(s)
		s.awaitStatus("w-1", repeatedOnRequest)
		require.Equal(t, 6, s.cordonsOf("w-1"))
	})
}

// movePrimaryOnCordon blocks the drain of w-1 with a database whose operator moves the primary off a
// cordoned Node, once there is a standby. A dry run does not cordon, so it never passes.
func (s *scenario) movePrimaryOnCordon() (addStandby func()) {
	standby := false
	s.holdDrain("w-1")
	s.eachSecond(func() {
		if n := s.machine("w-1").Node; standby && n.Unschedulable {
			n.Held = ""
		}
	})
	return func() { s.locked(func() { standby = true }) }
}

func TestDrainRetry_RequestNeedsNoDryRun(t *testing.T) {
	eachDrainingChange(t, func(s *scenario, change func(*scenario)) {
		addStandby := s.movePrimaryOnCordon()
		change(s)
		s.awaitStatus("w-1", "^DrainFailed: .*ichor node retry w-1.*--skip-drain")
		s.awaitCordons()
		addStandby()
		s.retryAsPrinted("w-1")
		s.awaitRebootWithin(10 * time.Minute)
		s.requireSuccess()
		require.Equal(s.t, 2, s.cordonsOf("w-1"))
		require.Equal(s.t, 1, s.rebootsOf("w-1"))
	})
}

func TestDrainRetry_RunNeedsNoDryRun(t *testing.T) {
	eachDrainingChange(t, func(s *scenario, change func(*scenario)) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		addStandby := s.movePrimaryOnCordon()
		change(s)
		s.requireApplied(clusterstate.ResultFailure, "DrainFailed")
		addStandby()
		s.requireApplied(clusterstate.ResultSuccess, "")
	}, withoutAgent, unreported)
}

func TestDrainRetry_OtherEventsEndTheStop(t *testing.T) {
	t.Parallel()
	for name, then := range map[string]func(s *scenario, release func()){
		"drained by hand": func(s *scenario, release func()) {
			s.setCordon("w-1", true, "")
			release()
			s.sleep(20 * time.Minute)
			s.setCordon("w-1", false, "")
		},
		"power cycle": func(s *scenario, release func()) {
			s.locked(s.machine("w-1").PowerCycle)
			release()
		},
		"live change": func(s *scenario, release func()) {
			s.pushLive()
			s.sleep(30 * time.Minute)
			require.Equal(s.t, 1, s.cordonsOf("w-1"))
			release()
		},
		"removed": func(s *scenario, _ func()) {
			s.die("w-1")
			s.sleep(5 * time.Minute)
			s.awaitOperation(s.signAction("remove", "w-1", "    gone: true\n"), clusterstate.OperationCompleted)
		},
	} {
		for work, change := range drainingChanges {
			t.Run(name+"/"+work, func(t *testing.T) {
				t.Parallel()
				play(t, 1, 2, func(s *scenario) {
					release := s.holdDrain("w-1")
					change(s)
					s.awaitStatus("w-1", "^DrainFailed")
					s.awaitCordons()
					then(s, release)
					succeeded := func() bool { return s.read().OutcomeOf(s.w.git.Tip()).Result == clusterstate.ResultSuccess }
					require.True(t, s.until(time.Hour, succeeded))
				}, unreported)
			})
		}
	}
}

func TestDrainRetry_WaitsForFreezePauseAndObserveMode(t *testing.T) {
	t.Parallel()
	for name, hold := range map[string]func(*scenario) (end func()){
		"freeze": func(s *scenario) func() {
			s.freezeFor(time.Hour)
			return func() { s.sleep(30 * time.Minute) }
		},
		"pause": func(s *scenario) func() {
			s.pauseCluster()
			return func() {
				delete(s.fleet.bad, "clusters/prod/cluster.yaml")
				s.push("the end of the pause")
			}
		},
		"observe mode": func(s *scenario) func() {
			s.enterObserveMode()
			return func() { s.setSpec("") }
		},
	} {
		t.Run(name, func(t *testing.T) {
			eachDrainingChange(t, func(s *scenario, change func(*scenario)) {
				release := s.holdDrain("w-1")
				change(s)
				s.awaitStatus("w-1", "^DrainFailed")
				s.awaitCordons()
				end := hold(s)
				s.sleep(5 * time.Minute)
				release()
				s.sleep(25 * time.Minute)
				require.Equal(s.t, 1, s.cordonsOf("w-1"))
				end()
				s.awaitRebootWithin(15 * time.Minute)
			})
		})
	}
}

func TestDrainRetry_NoCordonAfterAFreezeWhileBlocked(t *testing.T) {
	eachDrainingChange(t, func(s *scenario, change func(*scenario)) {
		s.holdDrain("w-1")
		change(s)
		s.awaitStatus("w-1", "^DrainFailed")
		s.freezeFor(20 * time.Minute)
		s.sleep(time.Hour)
		s.awaitStatus("w-1", "^DrainFailed")
		require.Equal(s.t, 1, s.cordonsOf("w-1"))
	})
}

func TestDrainRetry_AgentKilled(t *testing.T) {
	t.Parallel()
	for name, change := range drainingChanges {
		t.Run(name, func(t *testing.T) {
			killAtEachEffect(t, "repeating the blocked drain of one "+name, 1, func(s *scenario, arm func()) {
				release := s.holdDrain("w-1")
				change(s)
				s.awaitStatus("w-1", "^DrainFailed")
				s.awaitCordons()
				arm()
				release()
				s.awaitRebootWithin(time.Hour)
				require.Equal(s.t, 1, s.rebootsOf("w-1"))
			})
		})
	}
}

func TestLivePlan_NamesThePodsThatADrainWouldRefuse(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		allowEviction := s.crashUnderBudget()
		s.locked(func() { s.machine("w-2").Node.BarePod = "default/debug" })
		require.NotContains(t, s.liveNotes(), "the drain of", "nothing is drained")

		s.cluster.reboot++
		notes := s.liveNotes()
		require.Regexp(t, `the drain of w-1 .*shop/api-0 is not ready .*unhealthyPodEvictionPolicy`, notes)
		require.Regexp(t, `the drain of w-2 .*default/debug has no controller`, notes)
		require.NotContains(t, notes, "add a replica")
		require.Zero(t, s.cordonsOf("w-1"))

		allowEviction()
		s.cluster.reboots = "automatic, drain: {force: true}"
		require.NotContains(t, s.liveNotes(), "the drain of")
	})
}

// crashBlocks is the remedy case of a change whose drain meets a crash-looping pod under a budget.
func crashBlocks(change func(*scenario)) func(*reader) {
	return func(r *reader) {
		r.able["repair shop/api-0, or set unhealthyPodEvictionPolicy"] = r.crashUnderBudget()
		change(r.scenario)
	}
}

func TestDrainRetry_LetsTheRepairOfAnotherWorkerPass(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		release := s.holdDrain("w-1")
		changeWithReboot(s)
		s.awaitStatus("w-1", "^DrainFailed")
		s.locked(func() { s.patchByHand(s.machine("w-2"), kubeletFlag(model.FlagStopsKubelet)) })
		s.sleep(20 * time.Minute)
		release()
		s.awaitReady()
	}, unreported)
}

func TestDrainRetry_AfterAnInstallFollowsThePolicy(t *testing.T) {
	t.Parallel()
	for name, forbid := range map[string]func(*scenario){
		"manual reboots": func(s *scenario) {
			manualReboots(s)
			s.push("manual reboots")
		},
		"a freeze": func(s *scenario) { s.freezeFor(48 * time.Hour) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 2, func(s *scenario) {
				// Observe mode uncordons the machine between its install and its reboot.
				s.slowInstaller("w-1")
				upgradeTalos(s)
				s.awaitCallTo("install", "w-1")
				s.enterObserveMode()
				s.awaitCordons()
				s.sleep(3 * time.Minute)
				release := s.holdDrain("w-1")
				s.setSpec("")
				s.awaitStatus("w-1", "^DrainFailed")

				forbid(s)
				release()
				s.sleep(90 * time.Minute)
				require.Zero(s.t, s.rebootsOf("w-1"))
				require.Nil(s.t, stallOf(s.read()))

				s.awaitOperation(s.signUpgrade(s.cluster, "w-1", ""), clusterstate.OperationCompleted)
				require.Equal(s.t, 1, s.rebootsOf("w-1"))
			}, unreported)
		})
	}
}

// No eviction is refused here, and each drain is interrupted before its timeout.
func TestDrainRetry_CommitsDoNotRepeatADrainThatAVolumeBlocks(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.holdVolumeOf("w-1")
		changeWithReboot(s)
		for range 6 {
			s.sleep(8 * time.Minute)
			s.pushLive()
		}
		s.awaitStatus("w-1", "^DrainFailed")
		require.Equal(s.t, 3, s.cordonsOf("w-1"))
	}, unreported)
}
