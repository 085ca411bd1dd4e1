package soak

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/xslices"
	remedytext "ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// holdInHistory returns the hold of a commit as the stored history has it.
func (s *scenario) holdInHistory(commit string) clusterstate.Hold {
	s.t.Helper()
	entry := xslices.Find(s.read().History, func(e clusterstate.HistoryEntry) bool { return e.Hash == commit })
	require.NotNil(s.t, entry)
	require.NotNil(s.t, entry.Hold)
	return *entry.Hold
}

func TestHold_SaysWhatIsDown(t *testing.T) {
	t.Parallel()
	play(t, 3, 2, func(s *scenario) {
		s.startWeb(4)
		s.locked(func() { s.cluster.c.LateAfter = 0 })
		s.commitToWorkers(sysctl(model.SettingFailsLate))
		held := s.w.git.Tip()
		began := s.awaitHarm()
		s.awaitProblem("WorkloadsWorse", 4*time.Minute)
		s.sleep(10 * time.Second)

		c := s.read()
		hold := c.Problems[0]
		require.Equal(s.t, "Degraded", c.Health.Status)
		require.Regexp(s.t, `^Deployment \S*web has 2 of 4 pods down on w-1 since `+hold.Since, c.Health.Message)
		since, err := time.Parse(time.RFC3339, hold.Since)
		require.NoError(s.t, err)
		require.WithinDuration(s.t, began, since, time.Minute, "the warning comes two minutes later")
		require.Len(s.t, hold.Workloads[0].Pods, 2)
		require.Equal(s.t, "w-1", hold.Workloads[0].Pods[0].Machine)
		require.Contains(s.t, hold.Cause, "goes no further")
		require.Contains(s.t, hold.AtDeadline, "rolls nothing back")
		require.Equal(s.t, &statefile.ChangedSettings{Commits: []string{held}, Machine: "w-1", Settings: []string{"machine.sysctls.soak.fails-late: 1"}}, hold.Changed)
		require.Empty(s.t, c.Remarks(), "the hold explains why the workers wait")
		require.Empty(s.t, c.Detail())

		s.commit("")
		s.requireVerdict(clusterstate.ResultSuccess, "")
		recorded := s.holdInHistory(held)
		require.Regexp(s.t, `web has 2 of 4 pods down on w-1`, recorded.Cause)
		require.NotZero(s.t, recorded.EndedAt)
		require.False(s.t, recorded.Accepted)
	}, withPlugins, unreported)
}

func TestHold_OnTheLastMachineIsAccepted(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.commitToWorkers(sysctl(model.SettingCrashesPods))
		held := s.w.git.Tip()
		hold := s.awaitProblem("WorkloadsWorse", 10*time.Minute)
		require.NotContains(s.t, hold.Cause, "no further")
		require.Contains(s.t, hold.Cause, "which all of its machines already have")

		s.acceptDamage(s.cluster, held[:12])
		s.requireVerdict(clusterstate.ResultSuccess, "")
		require.True(s.t, s.holdInHistory(held).Accepted)
	}, withPlugins, unreported)
}

func TestHold_IsAcceptedAfterItsRevert(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		db := s.startWorkload(model.Workload{Name: "db", Pinned: "w-1"}, 2)
		s.eachSecond(func() {
			if s.machine("w-1").Active.Has("vm.swappiness") { // The revert does not repair the pods.
				db.FailWhere(func(int, *model.Machine, time.Duration) bool { return true })
			}
		})
		s.commitToWorkers(sysctl("vm.swappiness"))
		held := s.w.git.Tip()
		s.awaitProblem("WorkloadsWorse", 10*time.Minute)
		s.commit("")
		s.sleep(3 * time.Minute)
		require.Contains(s.t, s.holdInHistory(held).String(), "the loss was not accepted")

		s.acceptDamage(s.cluster, held[:12])
		s.requireVerdict(clusterstate.ResultSuccess, "")
		require.True(s.t, s.holdInHistory(held).Accepted)
		require.Contains(s.t, s.holdInHistory(held).String(), "the loss was accepted later")
	}, withPlugins, unreported)
}

func TestHold_WithADeadMachine(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.commitToWorkers(sysctl(model.SettingCrashesPods))
		s.requireRegressed()
		s.locked(func() { s.machine("w-1").PowerOff() })
		for range 24 {
			s.sleep(15 * time.Second)
			c := s.read()
			hold := xslices.Find(c.Problems, func(p status.Problem) bool { return strings.HasPrefix(p.Reason, "Workloads") })
			require.NotNil(s.t, hold)
			if c.Sync.Result == clusterstate.ResultFailure {
				require.Empty(s.t, hold.Deadline, "the commit has already failed")
			}
			text := remedytext.ChoicesOf(hold.Remedies).Sentence()
			require.Equal(s.t, 1, strings.Count(text, "git push"), text)
		}
	}, unreported)
}

func TestHold_ExplainsTheRevertOfAnEarlierCommit(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.commitToWorkers(sysctl(model.SettingCrashesPods))
		harmful := s.w.git.Tip()
		s.push("no change to the cluster")
		s.requireRegressed()
		c := s.read()
		require.Equal(s.t, harmful, c.Sync.Held.Hash)
		require.Contains(s.t, c.Problems[0].Remedy, `revert the earlier commit "`)
		require.Contains(s.t, c.Problems[0].Remedy, "(by alice) with 'git revert --no-edit -m 1 "+harmful[:12]+"'")
		require.NotNil(s.t, c.Roots()[0].Changed)
	}, unreported)
}

func TestHold_TeamFileMakesRemediesUseABranch(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.notices(time.Minute)
		s.patchOnly(sysctl(model.SettingCrashesPods), s.workerNames()...)
		s.fleet.bad[".ichorteam"] = "state: s3://ichor/prod\nvia-state: true\n"
		s.push("a sysctl")
		s.requireRegressed()
		branch := "git switch -c fix-" + s.w.git.Tip()[:7]
		for _, r := range s.read().Problems[0].Remedies {
			require.Equal(s.t, branch, r.Steps[0].Line())
		}
		_, text := s.notices(0)
		require.Equal(s.t, 1, strings.Count(text, branch), text)
		require.Equal(s.t, 1, strings.Count(text, "git push -u origin HEAD"), text)
	}, unreported)
}

// The pods fail on a worker that has passed, while the next one is being checked.
func TestHold_NamesTheMachineOfThePods(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.startWorkload(model.Workload{Name: "db", Pinned: "w-1"}, 2)
		s.locked(func() { s.cluster.c.LateAfter = 80 * time.Second })
		s.commitToWorkers(sysctl(model.SettingFailsLate))
		s.requireRegressed()
		c := s.read()
		require.Regexp(s.t, `db has 2 of 2 pods down on w-1 since`, c.Health.Message)
		require.NotContains(s.t, c.Health.Message+c.Problems[0].Title, "w-2")
	}, unreported)
}

func TestHold_ChangedSettingsHideSecrets(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		const secret, file = "n0t-for-the-status", "clusters/prod/machines/w-1.yaml"
		s.fleet.bad["clusters/prod/private.yaml.age"] = s.keys.key.Encrypt("machine: {nodeAnnotations: {example.com/licence: " + secret + "}}\n")
		s.fleet.bad["clusters/prod/pool.yaml"] = sysctl(model.SettingCrashesPods)
		s.fleet.bad[file] = s.fleet.files()[file] + "  patches: [{file: ../pool.yaml}, {file: ../private.yaml.age}]\n"
		s.push("a sysctl and a licence")
		s.requireRegressed()
		changed := s.read().Problems[0].Changed
		require.NotNil(s.t, changed)
		require.Len(s.t, changed.Settings, 2)
		require.Contains(s.t, changed.Settings, "machine.sysctls.soak.crashes-pods: 1")
		require.NotContains(s.t, strings.Join(changed.Settings, "\n"), secret)
	}, unreported)
}
