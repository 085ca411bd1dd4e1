package soak

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// tuning returns a patch that ends in the sysctls.
func tuning(value int) string {
	return fmt.Sprintf("machine:\n  sysctls:\n    fs.inotify.max_user_instances: '%d'\n", value)
}

// pushBacklog lets a commit succeed, and then pushes more before the agent looks. It returns them all, oldest first.
func (s *scenario) pushBacklog(count int, patch func(n int) string) (commits []string) {
	s.commit(tuning(3148))
	s.requireVerdict(clusterstate.ResultSuccess, "")
	s.sleep(time.Minute)
	commits = append(commits, s.w.git.Tip())
	for n := 1; n <= count; n++ {
		s.commit(patch(n))
		commits = append(commits, s.w.git.Tip())
	}
	return commits
}

func (s *scenario) readWithoutHistory() *status.ClusterStatus {
	reader := status.StatusReader{Store: s.w.store, Sealer: func(string) (*statefile.Sealer, error) { return s.cluster.c.keys.Sealer, nil }}
	read, err := reader.Read(s.t.Context(), []string{"prod"})
	require.NoError(s.t, err)
	return &read.Clusters[0]
}

func TestHistory_BacklogBlamesNoSingleCommit(t *testing.T) {
	t.Parallel()
	for reason, mistake := range map[string]string{
		"RolloutStopped":     "    " + model.SettingLocksOut + ": '1'\n",
		"WorkloadsRegressed": "    " + model.SettingCrashesPods + ": '1'\n",
		"ChangeRefused":      "cluster:\n  network:\n    dnsDomain: other.local\n",
	} {
		for _, count := range []int{30, 130} {
			t.Run(fmt.Sprint(reason, count), func(t *testing.T) {
				tryChange(t, 1, func(s *scenario) {
					commits := s.pushBacklog(count, func(n int) string {
						if n < count*2/3 {
							return tuning(4000 + n)
						}
						return tuning(4000+n) + mistake
					})
					s.requireVerdict(clusterstate.ResultFailure, reason)
					s.sleep(time.Minute)

					c := s.read()
					require.NotNil(s.t, c.Sync.LastSuccessful)
					require.Equal(s.t, commits[0], c.Sync.LastSuccessful.Hash)
					require.Contains(s.t, s.shownRemedies(), "revert whichever commits are at fault, of those since "+commits[0][:12])
					require.NotContains(s.t, s.shownRemedies(), "git revert")
					require.NotContains(s.t, c.Sync.Message, "revert the commit")

					// Plain 'ichor status' and 'ichor apply' do not read the history.
					plain := s.readWithoutHistory()
					advice := "revert whichever commits are at fault, of those since " + commits[0][:12]
					require.Contains(s.t, plain.Roots()[0].Remedy, advice)
					require.NotContains(s.t, plain.Sync.Message+plain.Message+plain.Machines[0].Message, "revert the commit")
					require.NotContains(s.t, plain.Awaited(), "revert the commit")
					require.NotContains(s.t, s.hosts[0].process.log.String(), "revert the commit")

					if count > clusterstate.MaxHistory {
						settings := s.row(commits[count]).Changes.Settings
						require.Equal(s.t, "together with the other commits since "+commits[0][:12]+":", settings[0])
						require.Contains(s.t, settings, "machine.sysctls.fs.inotify.max_user_instances: 4130 (was 3148)")
					}

					s.commit(tuning(3148))
					s.requireVerdict(clusterstate.ResultSuccess, "")
					if count < clusterstate.MaxHistory {
						innocent := s.read().OutcomeOf(commits[3])
						require.Contains(s.t, innocent.Message, "it is one of several commits that may have caused this failure")
						require.NotContains(s.t, innocent.Message, "revert")
					}
				}, unreported)
			})
		}
	}
}

func TestApply_BacklogBlamesNoSingleCommit(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.commit(tuning(3148))
		s.requireApplied(clusterstate.ResultSuccess, "")
		success := s.w.git.Tip()
		for n := range 30 {
			s.commit(tuning(4000+n) + "    " + model.SettingLocksOut + ": '1'\n")
		}
		var shown string
		s.w.foreground = func(ctx context.Context, p *process) {
			_, _, _ = s.w.planAndApply(ctx, p, func(report reconcile.ClusterReport) {
				c := report.Status(time.Now())
				shown += c.Message + c.Sync.Message + c.Awaited()
				for _, m := range c.Machines {
					shown += m.Message
				}
			})
		}
		run := s.hosts[0].start()
		s.awaitEnd(run)
		for name, text := range map[string]string{"the progress": shown, "the log": run.log.String()} {
			assert.False(s.t, strings.Contains(text, "revert the commit"), name)
			assert.True(s.t, strings.Contains(text, "of those since "+success[:12]), name)
		}
	}, withoutAgent, unreported)
}

func TestHistory_HoldIsTracedPastCommitsOfOthers(t *testing.T) {
	tryChange(t, 1, func(s *scenario) {
		s.commitToWorkers(sysctl(model.SettingCrashesPods))
		harmful := s.w.git.Tip()
		for n := range 30 {
			s.fleet.bad["README.md"] = fmt.Sprint(n)
			s.push("a readme")
		}
		require.Contains(s.t, s.requireRegressed(), "'git revert --no-edit -m 1 "+harmful[:12]+"'")
	}, unreported)
}

func TestHistory_RevertOfARefusalDoesNotConflict(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		count, first int
		mistake      string
	}{
		"two commits": {2, 1, "  noSuchField: 1\n"},
		"a backlog":   {130, 80, "  noSuchField: 1\n"},
	} {
		t.Run(name, func(t *testing.T) {
			tryChange(t, 0, func(s *scenario) {
				commits := s.pushBacklog(c.count, func(n int) string {
					if n < c.first {
						return tuning(4000 + n)
					}
					return tuning(4000+n) + c.mistake
				})
				s.requireVerdict(clusterstate.ResultFailure, "RevisionRefused")
				s.sleep(time.Minute)

				require.NotNil(s.t, s.read().Sync.LastSuccessful)
				require.Equal(s.t, commits[c.first], s.read().Sync.Failed.Hash)
				if c.count == 2 {
					require.Contains(s.t, s.shownRemedies(), fmt.Sprintf("'git revert --no-edit -m 1 %.12s %.12s'", commits[2], commits[1]))
					return
				}
				require.Contains(s.t, s.shownRemedies(), "revert the change of commit "+commits[c.first][:12])
				require.NotContains(s.t, s.shownRemedies(), "git revert")
			}, unreported)
		})
	}
}

func TestHistory_OverwrittenCommitHasNotLanded(t *testing.T) {
	tryChange(t, 0, func(s *scenario) {
		commits := s.pushBacklog(3, func(n int) string { return tuning(4000 + n) })
		s.requireVerdict(clusterstate.ResultSuccess, "")
		s.sleep(time.Minute)
		require.Equal(s.t, "superseded", s.row(commits[1]).Verdict())
		require.Equal(s.t, "superseded", s.row(commits[2]).Verdict())
	}, unreported)
}

func TestHistory_OverwrittenCommitIsNotBlamedForAnUpgrade(t *testing.T) {
	t.Parallel()
	playWithStaging(t, func(s *scenario) {
		s.sleep(5 * time.Minute)
		s.breakImage(":v1.13.7", model.ImageFallsBack)
		commits := s.pushBacklog(2, func(n int) string { return tuning(4000 + n) })
		s.bump("v1.13.7", "v1.36.2")
		bump := s.w.git.Tip()
		s.sleep(time.Minute)
		require.True(s.t, s.until(30*time.Minute, func() bool { return s.row(commits[2]).Verdict() == "landed" }))

		s.declare("")
		require.True(s.t, s.until(time.Hour, func() bool { return s.row(bump).Result == clusterstate.ResultFailure }))
		s.sleep(time.Minute)
		require.Equal(s.t, "superseded", s.row(commits[1]).Verdict(), s.shownRemedies())
		require.NotContains(s.t, s.shownRemedies(), commits[1][:12])
	}, unreported)
}

func TestHistory_CommitLandsAfterItsOwnFreeze(t *testing.T) {
	tryChange(t, 1, func(s *scenario) {
		s.pushBacklog(0, nil)
		rollout := s.cluster.rollout
		s.patchOnly(sysctl(swappiness), "w-1")
		s.freezeFor(time.Hour)
		change := s.w.git.Tip()
		s.sleep(5 * time.Minute)
		s.declare(rollout)
		s.requireVerdict(clusterstate.ResultSuccess, "")
		s.sleep(time.Minute)
		require.Equal(s.t, "landed", s.row(change).Verdict())
	}, unreported)
}
