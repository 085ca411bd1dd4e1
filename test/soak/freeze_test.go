package soak

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

const (
	aWeek = 7 * 24 * time.Hour
	// frozenWait exceeds the time after which a wait that nobody has asked for is a problem.
	frozenWait = 80 * time.Minute
	liveKey    = "soak.live"
	livePatch  = "machine: {sysctls: {kernel.panic: '10', " + liveKey + ": '1'}}\n"
)

// requireWaitsForFreeze requires a pending commit that is no problem, and whose wait prints the exit.
func (s *scenario) requireWaitsForFreeze() {
	s.t.Helper()
	c := s.read()
	require.Equal(s.t, clusterstate.ResultPending, c.Sync.Result)
	require.Empty(s.t, c.Problems)
	require.NotNil(s.t, c.WaitsOn, c.Sync.Message)
	require.Contains(s.t, c.WaitsOn.Cause, "the end of a freeze")
	require.Contains(s.t, fmt.Sprint(c.WaitsOn.Remedies), "shorten the freeze in spec.rollout.freezes")
}

// shortenFreeze follows that exit.
func (s *scenario) shortenFreeze() {
	s.cluster.rollout, _, _ = strings.Cut(s.cluster.rollout, "freezes:")
	s.cluster.rollout = strings.TrimSuffix(s.cluster.rollout, ", ")
	s.freezeFor(-time.Minute)
}

func TestFreeze_StopsEveryKindOfChange(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*scenario){
		"live config": func(s *scenario) { s.commit(livePatch) },
		"reboot":      func(s *scenario) { s.commit(fileWith("good")) },
		"manifest":    func(s *scenario) { s.commit(ipvs) },
		"Talos":       func(s *scenario) { s.bump("v1.13.7", "v1.36.2") },
		"Kubernetes":  func(s *scenario) { s.bump("v1.13.6", "v1.36.3") },
		"taint": func(s *scenario) {
			s.cluster.tainted = "w-1"
			s.push("a taint")
		},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 2, func(s *scenario) {
				s.freezeFor(aWeek)
				calls := s.callsFromNow()
				change(s)
				s.sleep(frozenWait)
				require.Empty(s.t, calls())
				s.requireWaitsForFreeze()
				s.shortenFreeze()
				s.requireSuccess()
				require.Nil(s.t, s.read().Freeze)
			})
		})
	}
}

func TestFreeze_ShowsInAQuietStatusAndEndsByItself(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		ends := time.Now().Add(time.Hour)
		s.freezeFor(time.Hour)
		s.requireSuccess()
		require.WithinDuration(s.t, ends, s.read().Freeze.Until, time.Second)
		s.commit(livePatch)
		s.await("the change", func(*clusterstate.State) bool { return s.machine("cp-1").Active.Has(liveKey) })
		require.WithinRange(s.t, time.Now(), ends.Add(-time.Second), ends.Add(2*time.Minute))
		s.requireSuccess()
		require.Nil(s.t, s.read().Freeze)
	})
}

func TestFreeze_FinishesOnlyTheMachineThatHasStarted(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.commit(livePatch)
		s.await("a try", func(state *clusterstate.State) bool { return statetest.Alone(state).Rollout != nil })
		s.freezeFor(aWeek)
		s.sleep(10 * time.Minute)
		changed := s.having(liveKey)
		s.restartAgent()
		s.sleep(frozenWait)
		require.Equal(s.t, changed, s.having(liveKey))
		require.Less(s.t, len(changed), 3)
		require.Equal(s.t, changed, s.calls("config-confirm"))
		s.requireWaitsForFreeze()
	})
}

func TestFreeze_LetsARevertThrough(t *testing.T) {
	t.Parallel()
	for name, patch := range map[string]string{"live": livePatch, "reboot": fileWith(liveKey), "manifest": ipvs} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 2, func(s *scenario) {
				s.commit(patch)
				s.requireSuccess()
				s.freezeFor(aWeek)
				s.commit("")
				s.requireSuccess()
				require.Empty(s.t, s.having(liveKey))
				objects, _ := s.synced()
				require.NotContains(s.t, objects, "ipvs")

				s.commit(patch)
				s.sleep(10 * time.Minute)
				s.requireWaitsForFreeze()
			})
		})
	}
}

// The migration sets this hold for a release which held a revert's reboot back for a freeze.
func TestFreeze_KeepsTheRevertThatAnOlderReleaseRebootHold(t *testing.T) {
	t.Parallel()
	for _, policy := range []string{"automatic", "window"} {
		t.Run(policy, func(t *testing.T) {
			play(t, 1, 0, func(s *scenario) {
				s.commit(fileWith(liveKey))
				s.requireSuccess()
				s.cluster.reboots = "manual"
				s.freezeFor(aWeek)
				s.commit("")
				s.await("the record", func(state *clusterstate.State) bool { return state.Machines["cp-1"].Withheld != "" })
				s.hosts[0].process.kill("for an upgrade")
				s.cluster.reboots = policy
				if policy == "window" {
					s.cluster.addRollout("windows: [{schedule: '0 * * * *', duration: 59m}]")
				}
				s.push("the policy")
				s.editState(func(state *clusterstate.State) {
					state.Freeze = nil
					state.Machines["cp-1"].RebootHold = clusterstate.HoldForFreeze
				})
				s.sleep(30 * time.Minute)
				require.Len(t, s.calls("reboot"), 1)
				require.Contains(t, s.describeMachines(), "shorten the freeze")
				s.cluster.reboots = "automatic" // The next step drops the window.
				s.shortenFreeze()
				s.requireSuccess()
				require.Empty(t, s.state().Machines["cp-1"].RebootHold)
			}, unreported)
		})
	}
}

func TestFreeze_RollsBackAndThenHoldsTheCorrection(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.commitToWorkers(fileWith(model.SettingStopsBoot))
		s.await("the boot", func(*clusterstate.State) bool { return s.machine("w-1").Active.Has(model.SettingStopsBoot) })
		s.freezeFor(aWeek)
		s.commitToWorkers(fileWith(liveKey))
		s.sleep(frozenWait)
		require.Empty(s.t, s.having(model.SettingStopsBoot))
		require.Empty(s.t, s.having(liveKey))
		s.requireWaitsForFreeze()
	})
}

func TestFreeze_StagesNothingOnAFailingMachine(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.freezeFor(aWeek)
		s.hangKubelet("w-1")
		s.sleep(10 * time.Minute)
		s.commit(fileWith(liveKey))
		s.sleep(10 * time.Minute)
		require.Empty(s.t, s.having(liveKey))
		require.Contains(s.t, statetest.Message(s.state().Machines["w-1"].Ready), "shorten the freeze")
	})
}

func TestFreeze_UndoesManualChangesAndAddsMachines(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.freezeFor(aWeek)
		s.requireSuccess()
		s.locked(func() { s.patchByHand(s.machine("w-1"), livePatch) })
		s.sleep(10 * time.Minute)
		require.Empty(s.t, s.having(liveKey))

		s.locked(func() { s.want(s.cluster, "w-2", schema.RoleWorker, true) })
		s.cluster.tainted = "w-2"
		s.push("a new worker with a taint")
		s.requireSuccess()
	})
}

func TestFreeze_EndsAnApplyPending(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.apply(nil)
		s.freezeFor(aWeek)
		s.commit(livePatch)
		require.Contains(s.t, s.applyPlanText(), "shorten the freeze")
		require.NotContains(s.t, s.applyPlanText(), "this run may")
		began := time.Now()
		s.requireApplied(clusterstate.ResultPending, "ChangePending")
		require.Less(s.t, time.Since(began), 2*time.Minute)
		require.Empty(s.t, s.having(liveKey))
		s.shortenFreeze()
		s.requireApplied(clusterstate.ResultSuccess, "")
	}, withoutAgent)
}

func TestFreeze_ContinuesARevertThatWaitedForAWindow(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.commit(fileWith(liveKey))
		s.requireSuccess()
		s.cluster.reboots = "window"
		s.cluster.addRollout(fmt.Sprintf("windows: [{schedule: '0 %d * * *', duration: 2h}]", time.Now().UTC().Add(2*time.Hour).Hour()))
		s.commit("")
		s.await("the record", func(state *clusterstate.State) bool { return state.Machines["w-2"].Withheld != "" })
		s.freezeFor(aWeek)
		s.sleep(10 * time.Minute)
		require.Len(t, s.having(liveKey), 3)
		require.True(t, s.succeedsWithin(3*time.Hour), s.describeCommit())
	}, unreported)
}
