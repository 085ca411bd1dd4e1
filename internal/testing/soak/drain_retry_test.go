package soak

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/testing/model"
	"ichor.maesh.dev/statefile"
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
		s.requireApplied(statefile.ResultSuccess, "")
		release := s.holdDrain("w-1")
		change(s)
		s.requireApplied(statefile.ResultFailure, "DrainFailed")

		started := time.Now()
		s.requireApplied(statefile.ResultFailure, "DrainFailed")
		require.Less(s.t, time.Since(started), 2*time.Minute)
		require.Equal(s.t, 1, s.cordonsOf("w-1"))

		release()
		s.requireApplied(statefile.ResultSuccess, "")
		require.Equal(s.t, 1, s.rebootsOf("w-1"))
	}, withoutAgent)
}

func TestDrainRetry_BacksOffIfOnlyTheRealDrainFails(t *testing.T) {
	eachDrainingChange(t, func(s *scenario, change func(*scenario)) {
		s.locked(func() { s.machine("w-1").Node.Attached = "pv-data" })
		change(s)
		s.sleep(5 * time.Hour)
		s.awaitStatus("w-1", "^DrainFailed: .*pv-data.*the next attempt is at")
		require.Equal(s.t, 6, s.cordonsOf("w-1"), "the delays are 0, 10, 20, 40, 80 and 160 minutes")
		require.Empty(s.t, s.each(cordonOf))

		s.locked(func() { s.machine("w-1").Node.Attached = "" })
		s.sleep(5 * time.Hour)
		s.requireSuccess()
		require.Equal(s.t, 1, s.rebootsOf("w-1"))
	}, unreported)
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

// Earlier releases stopped permanently after three drains, and installing a newer one must reboot nothing.
func TestDrainRetry_KeepsTheStopOfAnEarlierRelease(t *testing.T) {
	eachDrainingChange(t, func(s *scenario, change func(*scenario)) {
		release := s.holdDrain("w-1")
		change(s)
		s.awaitStatus("w-1", "^DrainFailed")
		s.awaitCordons()
		s.editState(func(state *statefile.State) {
			if r := state.Rollout; r != nil {
				r.Failures, r.Phase, r.Stopped = 3, "drain", "w-1 was not rebooted after 3 attempts"
			} else {
				state.Upgrade.Node.Failures, state.Upgrade.Node.Stopped = 3, "could not drain w-1 (attempt 3 of 3)"
			}
		})
		release()
		s.sleep(time.Hour)
		require.Equal(s.t, 1, s.cordonsOf("w-1"))
		require.Zero(s.t, s.rebootsOf("w-1"))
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

				s.awaitOperation(s.signUpgrade(s.cluster, "w-1", ""), statefile.OperationCompleted)
				require.Equal(s.t, 1, s.rebootsOf("w-1"))
			}, unreported)
		})
	}
}
