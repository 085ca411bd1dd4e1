package soak

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// apply replaces the agent with one foreground run. It returns nil if the run was killed.
func (s *scenario) apply(starting func(*process)) (result *status.ClusterStatus) {
	s.t.Helper()
	s.awaitEnd(s.startApply(starting, &result))
	return result
}

// startApply starts a run, which sets result if it ends without an error.
func (s *scenario) startApply(starting func(*process), result **status.ClusterStatus) *process {
	s.w.foreground = func(ctx context.Context, p *process) {
		if starting != nil {
			starting(p)
		}
		idle := &idleWatch{w: s.w, p: p}
		report, stopped, err := s.w.planAndApply(ctx, p, func(reconcile.ClusterReport) { idle.check() })
		s.stopped = stopped
		if err == nil && !p.isDead() {
			prod := slices.IndexFunc(report.Clusters, func(c reconcile.ClusterReport) bool { return c.Name == "prod" })
			*result = new(report.Clusters[prod].Status(time.Now()))
		}
	}
	return s.hosts[0].start()
}

func (s *scenario) awaitEnd(run *process) {
	s.t.Helper()
	select {
	case <-run.done:
	case <-time.After(4 * time.Hour):
		require.Fail(s.t, "the run does not end")
	}
	s.locked(func() {})
}

func withoutAgent(s *scenario) { s.unready, s.noAgent = true, true }

func (s *scenario) requireApplied(result clusterstate.Result, why string) {
	s.t.Helper()
	c := s.apply(nil)
	require.Equal(s.t, result, c.Sync.Result, c.Sync.Message)
	require.Contains(s.t, []string{c.Sync.Reason, c.Sync.WaitingFor}, why, c.Sync.Message)
	require.Empty(s.t, s.each(cordonOf))
}

func TestApply_EndsWithTheOutcome(t *testing.T) {
	t.Parallel()
	play(t, 3, 2, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		require.NotEmpty(s.t, s.state().Backups[backupName].Snapshots)
		s.sleep(time.Hour)
		require.Equal(s.t, "Healthy", s.read().Health.Status, "the result of a finished run does not expire")

		s.commit(fileWith("valid"))
		s.requireApplied(clusterstate.ResultSuccess, "")
		require.Len(s.t, s.calls("reboot"), 5)

		s.bump("v1.13.7", "v1.36.3")
		s.requireApplied(clusterstate.ResultSuccess, "")
		require.Empty(s.t, s.each(s.cluster.behind))

		s.editByHand("w-1", `\bvalid\b`, "other")
		s.requireApplied(clusterstate.ResultSuccess, "")
		require.Len(s.t, s.having("valid"), 5, "a commit that has succeeded is applied again")

		s.signAction("restart-service", "w-2", "    service: kubelet\n")
		s.requireApplied(clusterstate.ResultSuccess, "")
		require.Equal(s.t, clusterstate.OperationCompleted, s.state().Operations[0].Phase)
	}, withoutAgent, withBackups)
}

func TestApply_FailsAfterTheRollback(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.commit("cluster: {apiServer: {extraArgs: {" + model.FlagStopsAPIServer + ": x}}}")
		s.requireApplied(clusterstate.ResultFailure, "RolloutStopped")
		require.Empty(s.t, s.having(model.FlagStopsAPIServer))
	}, withoutAgent)
}

func TestApply_EndsIfItWouldWaitForAnOperator(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.bump("v1.13.7", "v1.36.2")
		s.requireApplied(clusterstate.ResultPending, "UpgradePending")
		s.bump("v1.13.6", "v1.36.2")
		s.commit(fileWith("valid"))
		s.requireApplied(clusterstate.ResultPending, "RebootRequired")
		require.Len(s.t, s.having("valid"), 2, "one machine of each role has it staged")
		s.setSpec(observeSpec)
		s.requireApplied(clusterstate.ResultObserved, "")
		s.cluster.spec = ""
		const file = "clusters/prod/cluster.yaml"
		s.fleet.bad[file] = strings.Replace(s.fleet.files()[file], "{name: prod}", "{name: prod, annotations: {ichor.maesh.dev/paused: a test}}", 1)
		s.push("a pause")
		s.requireApplied(clusterstate.ResultPending, "Paused")
		require.Empty(s.t, s.calls("reboot"))
	}, withoutAgent, manualReboots)
}

func TestApply_EndsIfMachinesAreMissing(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.power(false, "w-1")
		s.requireApplied(clusterstate.ResultPending, "Unreachable")
		require.Equal(s.t, []string{"cp-1"}, s.calls("bootstrap"))
	}, withoutAgent)
	play(t, 1, 1, func(s *scenario) {
		start := time.Now()
		s.requireApplied(clusterstate.ResultPending, "OriginUnknown")
		require.Less(s.t, time.Since(start), time.Minute)
	}, withoutAgent, func(s *scenario) {
		for _, m := range s.cluster.machines {
			m.approved = false
		}
	})
}

func TestApply_ContinuesAfterSleep(t *testing.T) {
	t.Parallel()
	for _, point := range []int{40, 80, 120} {
		play(t, 1, 1, func(s *scenario) {
			c := s.apply(func(p *process) { p.after(point, func(at string) { p.freeze(at, time.Hour) }) })
			require.Equal(s.t, clusterstate.ResultSuccess, c.Sync.Result, c.Sync.Message)
			require.Equal(s.t, 1, s.w.faults["agent frozen"])
		}, withoutAgent)
	}
}

// killAtEveryEffect kills a run after each of its state writes and calls in turn. finish gets the
// scenario after each kill.
func killAtEveryEffect(t *testing.T, procedure string, controlPlanes, workers int, prepare, finish func(*scenario)) {
	atEachPoint(t, procedure, 5, func(t *testing.T, n int) (killed bool) {
		play(t, controlPlanes, workers, func(s *scenario) {
			prepare(s)
			killed = s.apply(func(p *process) { killAtEffect(p, n) }) == nil
			require.True(s.t, killed || n > 10, "the crash points were not reached")
			finish(s)
		}, withoutAgent)
		return killed
	})
}

func TestApply_AgentKilledInBringUp(t *testing.T) {
	t.Parallel()
	killAtEveryEffect(t, "apply, bring-up", 3, 1, func(*scenario) {}, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		require.Len(s.t, s.journal("bootstrap"), 1)
	})
}

func TestApply_AgentKilledInUpgrade(t *testing.T) {
	t.Parallel()
	killAtEveryEffect(t, "apply, upgrade", 1, 1, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.bump("v1.13.7", "v1.36.3")
	}, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		require.Empty(s.t, s.each(s.cluster.behind))
		require.Empty(s.t, s.each(cordonOf))
		require.Len(s.t, s.calls("install"), 2)
	})
}
