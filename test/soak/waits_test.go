package soak

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/model"
)

// requireEndsOnTime waits until the status shows a deadline that is over a minute away, and requires that
// the status has ended at that time and not before.
func (s *scenario) requireEndsOnTime(deadline func(*status.ClusterStatus) time.Time, ended func(*status.ClusterStatus) bool) {
	s.t.Helper()
	const margin = 20 * time.Second
	var at time.Time
	require.True(s.t, s.until(time.Hour, func() bool {
		shown := at
		s.sleep(margin)
		at = deadline(s.read())
		return !at.IsZero() && at.Equal(shown)
	}), "no deadline is shown")
	s.sleep(time.Until(at) - margin)
	require.False(s.t, ended(s.read()), "it has ended early")
	s.sleep(2 * margin)
	require.True(s.t, ended(s.read()), "it has not ended: %s", s.read().Message)
}

func machineIn(c *status.ClusterStatus, name string) status.MachineStatus {
	return c.Machines[slices.IndexFunc(c.Machines, func(m status.MachineStatus) bool { return m.Name == name })]
}

// requireStepEndsOnTime is requireEndsOnTime for one step or reason of w-1.
func (s *scenario) requireStepEndsOnTime(step string) {
	s.t.Helper()
	ended := func(c *status.ClusterStatus) bool {
		m := machineIn(c, "w-1")
		return !strings.HasPrefix(m.Work.Step, step) && m.Reason != step
	}
	s.requireEndsOnTime(func(c *status.ClusterStatus) time.Time {
		if ended(c) {
			return time.Time{}
		}
		return c.MachineDeadline(machineIn(c, "w-1"))
	}, ended)
}

func TestDeadline_OfADrain(t *testing.T) {
	eachDrainingChange(t, func(s *scenario, change func(*scenario)) {
		s.holdDrain("w-1")
		change(s)
		s.requireStepEndsOnTime("draining")
	}, unreported)
}

func TestDeadline_OfAReboot(t *testing.T) {
	eachDrainingChange(t, func(s *scenario, change func(*scenario)) {
		change(s)
		require.True(s.t, s.until(time.Hour, func() bool { return s.rebootsOf("w-1") > 0 }))
		s.die("w-1")
		s.requireStepEndsOnTime("rebooting")
	}, unreported)
}

func TestDeadline_OfATry(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.commitToWorkers(sysctl(model.SettingLocksOut))
		s.awaitCall("config-try", "w-1")
		rollsBack := time.Now().Add(2 * time.Minute)
		s.sleep(time.Minute)
		c := s.read()
		require.WithinDuration(t, rollsBack, c.MachineDeadline(machineIn(c, "w-1")), 10*time.Second)
	}, unreported)
}

func TestDeadline_OfAComponent(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		upgradeKubernetes(s)
		s.await("the kubelet of w-1", func(*clusterstate.State) bool {
			return strings.HasPrefix(machineIn(s.read(), "w-1").Work.Step, "starting")
		})
		s.die("w-1")
		s.requireStepEndsOnTime("starting")
	}, unreported)
}

func TestDeadline_OfTheWorkloadCheck(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.commitToWorkers(sysctl(model.SettingCrashesPods))
		s.requireStepEndsOnTime("CheckingWorkloads")
	}, onTrial, unreported)
}

func TestDeadline_OfTheSettlingTime(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.pushLive()
		s.requireEndsOnTime(func(c *status.ClusterStatus) time.Time {
			if !c.SettlesAt().IsZero() {
				require.False(t, slices.ContainsFunc(c.Machines, func(m status.MachineStatus) bool { return !m.Ready }), "a machine is left")
			}
			return c.SettlesAt()
		}, func(c *status.ClusterStatus) bool { return c.Sync.Result == clusterstate.ResultSuccess })
	}, onTrial)
}

func TestDeadline_OfAGate(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.setDatabase("ready: false")
		s.declare(databaseGate)
		s.bump("v1.13.7", "v1.36.2")
		s.requireEndsOnTime((*status.ClusterStatus).GateDeadline, func(c *status.ClusterStatus) bool { return c.Reason == "GateBlocked" })
	}, unreported)
}

func TestDeadline_OfAnOperation(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.holdDrain("w-1")
		s.signAction("reboot", "w-1", "")
		s.awaitStatus("w-1", "^Rebooting")
		s.requireEndsOnTime(func(c *status.ClusterStatus) time.Time { return c.OperationDeadline(c.Operations[0]) },
			func(c *status.ClusterStatus) bool { return c.Operations[0].Step != "evacuate" })
	}, unreported)
}

func TestDeadline_OfARunBesideADeadWorker(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.die("w-1")
		s.pushLive()
		var promised time.Time
		var cause string
		began := time.Now()
		s.w.foreground = func(ctx context.Context, p *process) {
			_, _, _ = s.w.planAndApply(ctx, p, func(report reconcile.ClusterReport) {
				if c := report.Status(time.Now()); time.Since(began) < 10*time.Minute {
					promised, cause = report.GivesUpAt, c.Awaited()
				}
			})
		}
		<-s.hosts[0].start().done
		require.Regexp(t, `^(cannot reach )?w-1 `, cause)
		require.NotContains(t, cause, "--gone")
		require.WithinDuration(t, promised, time.Now(), time.Minute)
	}, withoutAgent)
}

func TestEstimate_OfALiveChange(t *testing.T) {
	t.Parallel()
	for _, waves := range []bool{false, true} {
		var estimate time.Duration
		var text string
		took := rolloutTime(t, 12, true, func(s *scenario) {
			s.pushLive()
			report := s.livePlan(nil)
			estimate, text = time.Duration(report.Clusters[0].EstimatedSeconds)*time.Second, strings.Join(report.Clusters[0].Notes, "\n")
		}, func(s *scenario) {
			if waves {
				s.cluster.rollout += ", parallelWorkers: 3, maxUnavailableWorkers: 3"
			}
		})
		require.InEpsilon(t, took+defaultSettlingTime, estimate, 0.3)
		require.Equal(t, !waves, strings.Contains(text, "parallelWorkers and maxUnavailableWorkers of at least 3"), text)
	}
}

func TestRollback_IsNoLongerCriticalOnceTheMachineIsHealthy(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.commit(etcdFlag(model.FlagStopsEtcd))
		stopped := s.awaitRollback()
		s.sleep(2 * time.Minute)
		p := s.read().Problems[0]
		require.Equal(t, []any{"RolloutStopped", reason.Fault}, []any{p.Reason, p.Severity})
		require.Contains(t, p.Cause, "("+stopped.Machine+" is healthy now)")

		s.hang("kubelet", stopped.Machine)
		s.sleep(3 * time.Minute)
		p = s.read().Problems[0]
		require.Equal(t, []any{"RolloutStopped", reason.Critical}, []any{p.Reason, p.Severity})
		require.NotContains(t, p.Cause, "healthy now")
	}, unreported)
}

// The first observations after the signature cover the start of the operation, and its first call.
func TestOperation_SurvivesOneFailedRead(t *testing.T) {
	t.Parallel()
	for action, more := range map[string]string{"restart-service": "    service: kubelet\n", "reboot": "", "etcd-defrag": "    allowLeader: true\n"} {
		for failing := 1; failing <= 4; failing++ {
			t.Run(fmt.Sprint(action, "/", failing), func(t *testing.T) {
				play(t, 3, 0, func(s *scenario) {
					name := s.signAction(action, "cp-2", more)
					reads := 0
					s.misreport("cp-2", func() bool { reads++; return reads == failing }, func(o *talos.Observation) {
						*o = talos.Observation{At: o.At, Problem: "reading its stage: context deadline exceeded"}
					})
					op := s.awaitCompletedOrPaused(name)
					require.Equal(t, clusterstate.OperationCompleted, op.Phase, display.Text(op.Message))
				}, unreported)
			})
		}
	}
}

func TestOperation_PausesPromptlyAfterTheClockIsSetBack(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.die("w-1")
		s.sleep(3 * time.Minute)
		s.locked(func() { s.hosts[0].ahead -= 30 * time.Minute })
		began := time.Now()
		op := s.awaitCompletedOrPaused(s.signAction("restart-service", "w-1", "    service: kubelet\n"))
		require.Equal(t, clusterstate.OperationPaused, op.Phase)
		require.Less(t, time.Since(began), 2*time.Minute)
	}, unreported)
}

// Talos also answers for a moment before its install, and then shows its first config as the persistent one.
func TestNewMachine_IsReportedIfItGoesDownAfterItsFirstBoot(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.locked(func() { s.want(s.cluster, "w-1", schema.RoleWorker, true) })
		s.hang("kubelet", "w-1")
		early := true
		s.misreport("w-1", func() bool { return early }, func(o *talos.Observation) { o.Persistent, o.PersistentDigest = o.Active, o.ActiveDigest })
		s.push("add w-1")
		s.await("its adoption", func(state *clusterstate.State) bool {
			return state.Machines["w-1"] != nil && state.Machines["w-1"].Managed
		})
		s.locked(func() { early = false })
		s.sleep(20 * time.Second)
		s.power(false, "w-1")
		require.True(t, s.until(time.Minute, func() bool { return hasCondition(s.state(), "w-1", "Down") }))
	}, unreported)
}

func TestRollback_IsHealthyAgainWithoutAnAgent(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.commit(etcdFlag(model.FlagStopsEtcd))
		s.requireApplied(clusterstate.ResultFailure, "RolloutStopped")
		s.sleep(5 * time.Minute)
		c, _ := s.readObserving()
		require.Equal(t, []any{reason.HealthHealthy, clusterstate.ResultFailure}, []any{c.Health.Status, c.Sync.Result})
	}, withoutAgent, unreported)
}

// applyWithLateReturn powers a machine off during its reboot, and on again once the run has ended.
func (s *scenario) applyWithLateReturn(name string) {
	s.t.Helper()
	c := s.apply(func(*process) {
		go func() {
			s.until(time.Hour, func() bool { return s.rebootsOf(name) > 0 })
			s.power(false, name)
		}()
	})
	require.NotEqual(s.t, clusterstate.ResultSuccess, c.Sync.Result)
	s.power(true, name)
	s.sleep(5 * time.Minute)
}

func TestLateReturn_IsNotProvedByOneObservation(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.commitToWorkers(fileWith("valid"))
		s.applyWithLateReturn("w-1")
		c, _ := s.readObserving()
		require.Equal(t, clusterstate.ResultFailure, c.Sync.Result)
	}, withoutAgent, unreported)
}

// The quiet period starts when a run first sees the machine, so that run must last until its end.
func TestLateReturn_ContinuesWithTheNextApply(t *testing.T) {
	t.Parallel()
	changes := map[string]func(*scenario){
		"upgrade": func(s *scenario) { s.bump("v1.13.8", "v1.36.2") },
		"rollout": func(s *scenario) { s.commitToWorkers(fileWith("valid")) },
	}
	for name, change := range changes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 2, func(s *scenario) {
				s.requireApplied(clusterstate.ResultSuccess, "")
				change(s)
				s.applyWithLateReturn("w-1")
				c, _ := s.readObserving()
				stopped := c.Problems[slices.IndexFunc(c.Problems, func(p status.Problem) bool { return p.Reason == c.Sync.Reason })]
				require.Contains(t, stopped.Cause, "w-1 is back now")
				require.NotContains(t, stopped.Remedy, "--gone")
				s.requireApplied(clusterstate.ResultSuccess, "")
				cordoned, _ := s.cordonOn("w-1")
				require.False(t, cordoned)
				require.Equal(t, 1, s.rebootsOf("w-2"))
			}, withoutAgent, unreported)
		})
	}
}

func TestOwnRun_DoesNotWaitForTheRestOfAnUpgrade(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.bump("v1.13.8", "v1.36.2")
		s.applyWithLateReturn("w-1")
		began := time.Now()
		s.runOwn(s.signAction(schema.ActionUpgrade, "w-1", "    image: ghcr.io/siderolabs/installer:v1.13.8\n"))
		require.Less(t, time.Since(began), 15*time.Minute)
		require.NotContains(t, s.calls("install"), "w-2")
		s.requireApplied(clusterstate.ResultSuccess, "")
	}, withoutAgent)
}
