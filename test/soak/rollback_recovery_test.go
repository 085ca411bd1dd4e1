package soak

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// These scenarios push a commit while a machine has its previous config again, and is not yet healthy.

// awaitReturn returns as soon as the machine runs the config that worked again.
func (b *brokenMachine) awaitReturn() {
	b.awaitArrival()
	for _, running := range []bool{false, true} {
		reached := func() (reached bool) {
			b.locked(func() { reached = running == (b.machine(b.victim).Active.Digest == b.working) })
			return reached
		}
		for start := time.Now(); !reached(); time.Sleep(time.Second) {
			require.Less(b.t, time.Since(start), time.Hour, "the machine is not rolled back")
		}
	}
}

// timeUntilNextConfig returns when the machine gets another config, and whether it was healthy until then.
func (b *brokenMachine) timeUntilNextConfig() (waited time.Duration, healthy bool) {
	start := time.Now()
	for sent := false; !sent; time.Sleep(time.Second) {
		require.Less(b.t, time.Since(start), time.Hour, "the machine gets no newer config")
		b.locked(func() {
			m := b.machine(b.victim)
			sent = m.Active.Digest != b.working || m.Persistent.Digest != b.working
			if !sent {
				healthy = m.NotReady() == ""
			}
		})
	}
	return time.Since(start), healthy
}

// slowRecovery makes a machine need this long after its rollback, with or without a reboot.
func (b *brokenMachine) slowRecovery(d time.Duration) {
	b.locked(func() {
		for _, step := range []string{model.DelayKubeletRecovery, model.DelayAPIServerRecovery, "booting"} {
			b.machine(b.victim).Delays[step] = d
		}
	})
}

func TestRollback_EndsWhenTheMachineIsHealthy(t *testing.T) {
	t.Parallel()
	for name, c := range breakingConfigs {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 1, func(s *scenario) {
				b := s.commitBreaking(c)
				b.slowRecovery(4 * time.Minute)
				b.awaitReturn()
				b.commitSetting("valid")
				_, healthy := b.timeUntilNextConfig()
				require.True(t, healthy, "the rollback was cut short")
				s.requireSuccess()
			})
		})
	}
}

// A newer config may be the only repair for a machine that its previous one no longer helps.
func TestRollback_EndsWhenTheMachineStaysUnhealthy(t *testing.T) {
	t.Parallel()
	for name, c := range breakingConfigs {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 1, func(s *scenario) {
				b := s.commitBreaking(c)
				b.slowRecovery(time.Hour)
				b.awaitReturn()
				b.commitSetting("valid")
				waited, healthy := b.timeUntilNextConfig()
				require.False(t, healthy)
				require.InDelta(t, 10, waited.Minutes(), 2)
			}, unreported)
		})
	}
}

// The second try must fail as quickly as the first, which it does only if it starts on a healthy machine.
func TestRollback_UnrelatedCommitFailsAgainAtTheSameMachine(t *testing.T) {
	t.Parallel()
	play(t, 3, 2, func(s *scenario) {
		b := s.commitBreaking(breakingConfigs["live, control plane"])
		b.awaitReturn()
		s.pushLive()
		_, healthy := b.timeUntilNextConfig()
		require.True(t, healthy)
		sent := time.Now()
		b.awaitReturn()
		require.Less(t, time.Since(sent), 3*time.Minute, "the rollback was left to Talos")
		s.requireVerdict(clusterstate.ResultFailure, "RolloutStopped")
		require.Equal(t, []string{"cp-1"}, slices.Compact(s.calls("config-try")))
	})
}

func TestRecoveryBeforeANewerCommit_AgentKilled(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"live, control plane", "live, worker"} {
		killAtEachEffect(t, "recovering before a newer commit: "+name, 1, func(s *scenario, arm func()) {
			b := s.commitBreaking(breakingConfigs[name])
			b.awaitReturn()
			arm()
			b.commitSetting("valid")
			_, healthy := b.timeUntilNextConfig()
			require.True(s.t, healthy)
			s.requireSuccess()
		})
	}
}

func TestRollback_RecoveryYieldsToOtherWork(t *testing.T) {
	t.Parallel()
	for name, act := range map[string]func(*scenario){
		"signed reboot": func(s *scenario) {
			s.awaitOperation(s.signAction("reboot", "w-1", "    skipDrain: true\n"), clusterstate.OperationCompleted)
		},
		"pause": func(s *scenario) {
			s.pauseMachine("w-1")
			s.sleep(30 * time.Minute)
			s.pauseMachine("")
		},
		"observe mode": func(s *scenario) {
			s.enterObserveMode()
			s.sleep(20 * time.Minute)
			s.setSpec("")
		},
		"shutdown": func(s *scenario) { s.powerCycleCluster(s.signClusterShutdown(s.cluster)) },
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 2, func(s *scenario) {
				b := s.commitBreaking(breakingConfigs["live, worker"])
				s.locked(func() { s.machine("w-1").Delays[model.DelayKubeletRecovery] = 8 * time.Minute })
				b.awaitReturn()
				b.commitSetting("valid")
				s.await("the recovery", func(state *clusterstate.State) bool {
					return statetest.Alone(state).Rollout != nil && statetest.Alone(state).Rollout.Phase == "recover"
				})
				act(s)
				require.True(t, s.succeedsWithin(time.Hour), s.describeMachines())
			}, unreported)
		})
	}
}

// Without a CNI, a machine is never healthy, so it is enough that nothing new fails.
func TestRollback_WithoutACNI(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.sleep(15 * time.Minute)
		b := s.commitBreaking(breakingConfigs["live, control plane"])
		b.awaitReturn()
		s.sleep(15 * time.Minute)
		require.NotContains(t, s.describeMachines(), "did not recover")
	}, beforeReady, unreported, func(s *scenario) { s.cluster.c.InstallCNIAfter = 24 * time.Hour })
}

func TestRollback_CorrectionWithoutACNI(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.sleep(15 * time.Minute)
		b := s.commitBreaking(breakingConfigs["live, control plane"])
		b.awaitReturn()
		b.commitSetting("valid")
		waited, _ := b.timeUntilNextConfig()
		require.Less(t, waited, 6*time.Minute)
	}, beforeReady, unreported, func(s *scenario) { s.cluster.c.InstallCNIAfter = 24 * time.Hour })
}

// An unrelated commit still has the faulty flag, and a recovering worker must keep it from the others.
func TestRollback_RecoveryKeepsAFaultOnOneWorker(t *testing.T) {
	t.Parallel()
	play(t, 1, 3, func(s *scenario) {
		s.locked(func() { s.machine("w-1").Delays[model.DelayKubeletRecovery] = 8 * time.Minute })
		s.commitToWorkers(kubeletArg(model.FlagStopsKubelet))
		require.True(t, s.until(time.Hour, func() bool { return len(s.having(model.FlagStopsKubelet)) == 1 }))
		require.True(t, s.until(time.Hour, func() bool { return len(s.having(model.FlagStopsKubelet)) == 0 }))
		s.pushLive()
		s.sleep(time.Hour)
		require.NotContains(t, fmt.Sprint(s.calls("config-try")), "w-2", s.describeCommit())
	}, unreported, anyWorkersUnavailable)
}

func TestRollback_CorrectionDuringItsRebootDoesNotFail(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		files := "files: [{path: /var/f, op: create, permissions: 0o644, content: a}]"
		s.commitToWorkers("machine: {kubelet: {extraArgs: {" + model.FlagStopsKubelet + ": '1'}}, " + files + "}")
		require.True(t, s.until(time.Hour, func() bool { return len(s.calls("reboot")) == 2 }))
		s.locked(s.machine("w-1").PowerOff)
		s.commitToWorkers("machine: {" + files + "}")
		s.sleep(3 * time.Minute)
		require.Equal(t, clusterstate.ResultPending, s.read().OutcomeOf(s.w.git.Tip()).Result, s.describeCommit())
		s.powerUp("w-1")
		require.True(t, s.succeedsWithin(time.Hour), s.describeCommit())
	}, unreported)
}
