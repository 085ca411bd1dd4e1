package soak

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// awaitProblem returns the problem with a reason, once the status has it.
func (s *scenario) awaitProblem(reason string, limit time.Duration) status.Problem {
	s.t.Helper()
	var found *status.Problem
	require.True(s.t, s.until(limit, func() bool {
		found = xslices.Find(s.read().Problems, func(p status.Problem) bool { return p.Reason == reason })
		return found != nil
	}), "the status has no problem %s: %v", reason, s.read().Problems)
	return *found
}

// awaitHarm returns the time at which the first machine is hurt.
func (s *scenario) awaitHarm() time.Time {
	require.True(s.t, s.until(10*time.Minute, func() bool { return len(s.hurtMachines()) > 0 }))
	return time.Now()
}

func TestTrial_WarnsWhileItWaits(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.notices(time.Minute)
		s.commitToWorkers(sysctl(model.SettingCrashesPods))
		held := s.w.git.Tip()
		s.awaitHarm()
		s.sleep(time.Minute)
		require.Empty(s.t, s.read().Problems, "pods may take this long to start")

		warning := s.awaitProblem("WorkloadsWorse", 3*time.Minute)
		require.Equal(s.t, "fault", warning.Severity.String())
		require.Contains(s.t, warning.Title, held[:12])
		require.Contains(s.t, warning.Remedy, "'git revert --no-edit -m 1 "+held[:12]+"'")
		require.Equal(s.t, held[:12], valueToAccept(warning.Remedy))
		require.Equal(s.t, clusterstate.ResultPending, s.read().Sync.Result)
		require.Equal(s.t, held, s.read().Sync.Held.Hash)

		left := warning.TimeLeft(time.Now())
		require.InDelta(s.t, 8, left.Minutes(), 0.5)
		s.sleep(left - 10*time.Second)
		require.Equal(s.t, "Degraded", s.read().Health.Status)
		require.Equal(s.t, clusterstate.ResultPending, s.read().Sync.Result)
		titles, _ := s.notices(0)
		require.Empty(s.t, titles)
		s.awaitProblem("WorkloadsRegressed", 40*time.Second)
		require.Equal(s.t, "Degraded WorkloadsRegressed", s.problems())
	}, withPlugins, unreported)
}

func TestTrial_UnrelatedCommitsDoNotRestartTheTimer(t *testing.T) {
	t.Parallel()
	for _, interval := range []time.Duration{time.Minute, 4 * time.Minute} {
		t.Run(interval.String(), func(t *testing.T) {
			t.Parallel()
			play(t, 1, 2, func(s *scenario) {
				s.notices(time.Minute)
				s.commitToWorkers(sysctl(model.SettingCrashesPods))
				held := s.w.git.Tip()
				began := s.awaitHarm()
				timedOut := func() bool {
					return slices.ContainsFunc(s.read().Problems, func(p status.Problem) bool { return p.Reason == "WorkloadsRegressed" })
				}
				for !s.until(interval, timedOut) && time.Since(began) < time.Hour {
					s.pushLive()
				}
				require.Less(s.t, time.Since(began), 13*time.Minute, "the timeout is ten minutes")
				require.Equal(s.t, []string{"w-1"}, s.hurtMachines())

				s.signBackup()
				s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
				status := s.read()
				require.Equal(s.t, held, status.Sync.Held.Hash)
				require.Equal(s.t, clusterstate.ResultFailure, status.OutcomeOf(held).Result)
				require.Contains(s.t, status.Problems[0].Remedy, "'git revert --no-edit -m 1 "+held[:12]+"'")
				titles, _ := s.notices(0)
				require.Equal(s.t, "prod: commit "+held[:12]+" failed (WorkloadsRegressed)", titles[0])
			}, withPlugins, withBackups, unreported)
		})
	}
}

// The agent sees only the last commit of a push, which need not be the one that has changed the cluster.
func TestTrial_RevertNamesEveryCommitOfTheHeldPush(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.commitToWorkers(sysctl(model.SettingCrashesPods))
		harmful := s.w.git.Tip()
		s.pushLive()
		harmless := s.w.git.Tip()
		s.push("no change to the cluster")
		s.requireRegressed()
		require.Equal(s.t, harmless, s.read().Sync.Held.Hash)
		require.Contains(s.t, s.read().Problems[0].Remedy, "'git revert --no-edit -m 1 "+harmless[:12]+" "+harmful[:12]+"'")
	}, unreported)
}

func TestTrial_BlockedRevertPrintsTheRefusal(t *testing.T) {
	tryChange(t, 3, func(s *scenario) {
		s.commitToWorkers(fileWith(model.SettingCrashesPods))
		s.requireRegressed()
		s.die("w-3")
		s.sleep(2 * time.Minute)
		s.commit("")
		s.sleep(5 * time.Minute)
		hold := s.awaitProblem("WorkloadsRegressed", time.Minute)
		require.Regexp(s.t, `w-1 has yet to get the revert of commit \w+: .*w-3`, hold.Cause)
		require.Contains(s.t, hold.Remedy, "maxUnavailableWorkers")
		require.NotContains(s.t, hold.Remedy, "wait")
		require.Contains(s.t, s.hurtMachines(), "w-1")

		s.declare("maxUnavailableWorkers: 2")
		require.True(s.t, s.until(20*time.Minute, func() bool { return len(s.hurtMachines()) == 0 }))
	}, unreported)
}

// The only pod of w-1 has no Node, and a dead worker then costs the workload another one.
func TestTrial_DeadWorkerDoesNotHideTheHarmfulCommit(t *testing.T) {
	tryChange(t, 3, func(s *scenario) {
		s.startWorkload(model.Workload{Name: "db", Pinned: "w-1"}, 1)
		s.startWeb(3)
		s.commitToWorkers(fileWith(model.SettingNoRoom))
		harmful := s.w.git.Tip()
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.pushLive()
		s.sleep(5 * time.Minute)
		s.die("w-3")
		s.sleep(10 * time.Minute)
		require.Regexp(s.t, `'git revert --no-edit -m 1 (\w+ )?`+harmful[:12]+`'`, s.awaitProblem("WorkloadsRegressed", time.Minute).Remedy)
	}, unreported)
}

func TestTrial_RevertLeavesPausesAndBackupsAlone(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.commitToWorkers(sysctl(model.SettingCrashesPods))
		harmful := s.w.git.Tip()
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")

		const file = "clusters/prod/backup.yaml"
		s.fleet.bad[file] = strings.Replace(s.fleet.files()[file], "keepLast: 3", "keepLast: 500", 1)
		s.pushLive()
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.fleet.bad["clusters/prod/machines/w-1.yaml"] = strings.Replace(s.fleet.files()["clusters/prod/machines/w-1.yaml"],
			"name: w-1", "name: w-1, annotations: {ichor.maesh.dev/paused: 'a new disk'}", 1)
		s.push("pause w-1")
		require.Regexp(s.t, `on w-1.*'git revert --no-edit -m 1 `+harmful[:12]+`'`, s.requireRegressed())
	}, withBackups, unreported)
}
