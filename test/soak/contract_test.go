package soak

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestContract_StopsBeforeAMachineThatReturned(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.power(false, "w-2")
		s.commit(fileWith("valid"))
		s.applyUntilRefused("w-2")
		require.NotContains(s.t, s.calls("reboot"), "w-2")
		require.Empty(s.t, s.each(cordonOf), "it stops before the drain")
		s.requireApplied(clusterstate.ResultSuccess, "")
		require.Contains(s.t, s.calls("reboot"), "w-2")
	}, withoutAgent)
}

// applyUntilRefused starts a machine that was off during the plan, and requires a clean stop.
func (s *scenario) applyUntilRefused(returns string) {
	s.t.Helper()
	s.apply(func(*process) {
		time.AfterFunc(2*time.Minute, func() {
			s.w.befell("a machine returns")
			s.power(true, returns)
		})
	})
	require.True(s.t, s.stopped)
	require.Empty(s.t, s.each(cordonOf))
	require.Empty(s.t, reconcile.Unfinished(s.state()))
	require.Nil(s.t, s.state().Lock)
}

func TestContract_RefusalFinishesTheWaveAndStartsNoOther(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*scenario){
		"config": func(s *scenario) { s.commit(fileWith("valid")) },
		"Talos":  func(s *scenario) { s.bump("v1.13.7", "v1.36.2") },
	} {
		for _, away := range []time.Duration{3 * time.Minute, 12 * time.Minute} {
			t.Run(fmt.Sprint(name, "/", away), func(t *testing.T) {
				play(t, 1, 9, func(s *scenario) {
					s.requireApplied(clusterstate.ResultSuccess, "")
					s.power(false, "w-5")
					s.locked(func() {
						for _, m := range s.cluster.c.Machines {
							maps.Copy(m.Delays, steadyDelays)
							if m.Name != "w-5" {
								m.Delays["away"] = away
							}
						}
					})
					change(s)
					s.applyUntilRefused("w-5")
					rebooted := s.calls("reboot")
					require.Contains(t, rebooted, "w-4", "it is in the wave of w-5")
					require.NotContains(t, rebooted, "w-5")
					require.NotContains(t, rebooted, "w-8", "it is in the next wave")
					require.Subset(t, rebooted, s.having("valid"), "no config stays staged")
					s.requireApplied(clusterstate.ResultSuccess, "")
				}, withoutAgent, inWavesOf(4))
			})
		}
	}
}

func TestContract_RefusesUnlistedLiveChanges(t *testing.T) {
	t.Parallel()
	// The plan has the differences of the machines that respond. These have their turn before cp-3.
	listed := []string{"cp-1", "cp-2"}
	for action, change := range map[string]func(*scenario){
		"set-image":  func(s *scenario) { s.bump("v1.13.6", "v1.36.2") },
		"config-try": func(s *scenario) { s.commit(apiServerFlag("valid")) },
	} {
		t.Run(action, func(t *testing.T) {
			play(t, 3, 1, func(s *scenario) {
				s.requireApplied(clusterstate.ResultSuccess, "")
				s.power(false, "cp-3")
				change(s)
				s.applyUntilRefused("cp-3")
				require.Equal(t, listed, s.calls(action))
				s.requireApplied(clusterstate.ResultSuccess, "")
				require.Contains(t, s.calls(action), "cp-3")
			}, withoutAgent, startingAt("v1.13.6", "v1.35.2"))
		})
	}
}

// A run that is stopped at any point leaves a plan that covers the rest.
func TestContract_AgentKilledGracefully(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*scenario){
		"try":        func(s *scenario) { s.pushLive() },
		"reboot":     func(s *scenario) { s.commit(fileWith("valid")) },
		"Talos":      func(s *scenario) { s.bump("v1.13.7", "v1.36.2") },
		"Kubernetes": func(s *scenario) { s.bump("v1.13.6", "v1.36.3") },
	} {
		for _, after := range []time.Duration{5 * time.Second, 40 * time.Second, 100 * time.Second} {
			for _, away := range []time.Duration{0, 10 * time.Minute} {
				t.Run(name+"/"+after.String()+"/"+away.String(), func(t *testing.T) {
					play(t, 1, 2, func(s *scenario) {
						s.requireApplied(clusterstate.ResultSuccess, "")
						change(s)
						s.apply(func(p *process) { time.AfterFunc(after, p.stop) })
						s.sleep(away)
						s.requireApplied(clusterstate.ResultSuccess, "")
						require.False(s.t, s.stopped)
						require.NotContains(s.t, s.hosts[0].process.plans["prod"].text, "failed")
					}, withoutAgent)
				})
			}
		}
	}
}

func TestContract_CoversSignedOperations(t *testing.T) {
	t.Parallel()
	play(t, 3, 2, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		require.True(s.t, s.restore(s.cluster, 0, ""))
		s.commit(fileWith("valid"))
		s.requireApplied(clusterstate.ResultSuccess, "")
		require.Regexp(s.t, `^DATA LOSS in cluster prod: operation op-1 will restore etcd`, s.hosts[0].process.plans["prod"].text)
		s.signAction("reboot", "w-1", "")
		s.bump("v1.13.7", "v1.36.2")
		s.requireApplied(clusterstate.ResultSuccess, "")
		for _, op := range s.state().Operations {
			require.Equal(s.t, clusterstate.OperationCompleted, op.Phase, display.Text(op.Message))
		}
	}, withoutAgent, withBackups)
}

func TestRules_UnlistedCall(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.locked(func() {
			s.hosts[0].process.plans = map[string]*printedPlan{"prod": {text: "1. cp-10 reboots", boots: map[string][]string{}}}
		})
		s.commit(fileWith("valid"))
		s.awaitCall("reboot", "cp-1")
		s.locked(func() {
			require.Contains(s.t, s.w.monitor.broken[0], "which its plan did not list")
			s.w.monitor.broken = nil
		})
	})
}

// runOwn runs an operation as its --follow does without an agent.
func (s *scenario) runOwn(name string) {
	s.w.foreground = func(ctx context.Context, p *process) {
		refused, err := s.w.followOperation(ctx, p, s.cluster.c, s.operationInGit(name))
		require.NoError(s.t, err)
		require.Empty(s.t, refused)
	}
	<-s.hosts[0].start().done
	operations := s.state().Operations
	require.Equal(s.t, clusterstate.OperationCompleted, operations[len(operations)-1].Phase)
}

func TestContract_OperationStartsNoPendingChange(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*scenario){
		"reboot":     func(s *scenario) { s.commit(fileWith("valid")) },
		"Talos":      func(s *scenario) { s.bump("v1.13.7", "v1.36.2") },
		"Kubernetes": func(s *scenario) { s.bump("v1.13.6", "v1.36.3") },
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 2, func(s *scenario) {
				s.requireApplied(clusterstate.ResultSuccess, "")
				s.freezeFor(time.Hour)
				change(s)
				s.apply(nil)
				s.sleep(2 * time.Hour)
				for range 2 {
					s.runOwn(s.signAction("restart-service", "w-2", "    service: kubelet\n"))
					require.Empty(s.t, slices.Concat(s.calls("config-stage"), s.calls("set-image"), s.calls("install")))
					require.Nil(s.t, s.state().Lock)
				}
				s.requireApplied(clusterstate.ResultSuccess, "")
			}, withoutAgent)
		})
	}
}

func TestContract_OperationInstallsNoWaitingMachine(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.want(s.cluster, "w-2", schema.RoleWorker, true)
		s.power(false, "w-2")
		s.push("w-2")
		s.apply(nil)
		s.power(true, "w-2")
		s.sleep(5 * time.Minute)
		s.runOwn(s.signAction("reboot", "w-1", ""))
		require.NotContains(s.t, s.calls("first-config"), "w-2")
	}, withoutAgent)
}

func TestContract_SignedRebootAppliesItsChange(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.commit(fileWith("valid"))
		s.apply(nil)
		for _, name := range []string{"w-2", "cp-1", "w-1"} {
			s.runOwn(s.signAction("reboot", name, ""))
		}
		s.requireApplied(clusterstate.ResultSuccess, "")
	}, withoutAgent, manualReboots)
}

func TestContract_SignedUpgradeRunsItself(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.bump("v1.13.7", "v1.36.2")
		s.apply(nil)
		s.runOwn(s.signUpgrade(s.cluster, "cp-1", ""))
		s.runOwn(s.signUpgrade(s.cluster, "w-1", ""))
		s.requireApplied(clusterstate.ResultSuccess, "")
	}, withoutAgent, manualReboots)
}

func TestContract_CoversTheUpgradeOfANewMachine(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.want(s.cluster, "w-2", schema.RoleWorker, true)
		s.sleep(5 * time.Minute)
		s.bump("v1.13.7", "v1.36.2")
		s.requireApplied(clusterstate.ResultSuccess, "")
		require.False(s.t, s.stopped)

		s.want(s.cluster, "w-3", schema.RoleWorker, true)
		s.sleep(5 * time.Minute)
		s.bump("v1.13.7", "v1.36.3")
		s.pushLive()
		s.requireApplied(clusterstate.ResultSuccess, "")
		require.False(s.t, s.stopped)
	}, withoutAgent)
}

func TestContract_StopsBeforeTheDrainForASecondReboot(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.commit(fileWith("valid"))
		s.apply(func(*process) {
			go func() {
				s.until(time.Hour, func() bool { return len(s.calls("reboot")) == 3 })
				s.w.befell("a manual change")
				s.editByHand("w-1", `\bvalid\b`, "other")
			}()
		})
		require.True(s.t, s.stopped)
		require.Empty(s.t, s.each(cordonOf))
		require.Len(s.t, s.calls("config-stage"), 3)
		s.requireApplied(clusterstate.ResultSuccess, "")
	}, withoutAgent)
}

func TestApply_AfterAClusterShutdown(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.signClusterShutdown(s.cluster)
		s.apply(nil)
		s.powerUpAll()
		s.sleep(10 * time.Minute)
		s.pushLive()
		s.requireApplied(clusterstate.ResultSuccess, "")
	}, withoutAgent, withBackups)
}
