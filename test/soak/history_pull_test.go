package soak

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// pullWith lets Bob's change succeed, and pushes the merge of a patch that Alice has committed without it.
func (s *scenario) pullWith(patch string) (merge string) {
	s.cluster.live++
	s.pushAs("bob", "a good change")
	s.requireVerdict(clusterstate.ResultSuccess, "")
	s.sleep(time.Minute)

	s.patchOnly(patch, "w-1")
	commit := func(digit string) gitsource.Revision {
		return gitsource.Revision{Commit: strings.Repeat(digit, 40), Tree: s.fleet.tree(), Committed: time.Now().UTC().Truncate(time.Second), Author: "alice"}
	}
	s.cluster.live--
	own := commit("a")
	s.cluster.live++
	s.locked(func() { s.w.monitor.reports.pushed(strings.Repeat("b", 40), s.fleet) })
	return s.w.git.Pull(own, commit("b"))
}

func TestPull_RollsBackToTheSecondParent(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		merge := s.pullWith(fileWith(model.SettingStopsBoot))
		s.requireVerdict(clusterstate.ResultFailure, "RolloutStopped")
		s.sleep(time.Hour)
		require.NotContains(s.t, s.read().Sync.Message, "cannot roll it back")
		s.locked(func() { require.False(s.t, s.machine("w-1").Faulty()) })
		require.Contains(s.t, s.shownRemedies(), "git revert --no-edit -m 2 "+merge[:12])
	}, unreported)
}

func TestPull_RefusedMergeKeepsTheSecondParent(t *testing.T) {
	tryChange(t, 1, func(s *scenario) {
		merge := s.pullWith("machine: {sysctl: {vm.swappiness: '1'}}")
		s.requireVerdict(clusterstate.ResultFailure, "RevisionRefused")
		s.sleep(time.Minute)
		require.Contains(s.t, s.shownRemedies(), "git revert --no-edit -m 2 "+merge[:12])
	}, unreported)
}

// The history has no entry for a pull that leaves the cluster alone, so the held commit is off the first-parent line.
func TestPull_OfOtherFilesDoesNotRevertAHold(t *testing.T) {
	tryChange(t, 1, func(s *scenario) {
		s.fleet.bad["README.md"] = "Alice's notes"
		own := gitsource.Revision{Commit: strings.Repeat("a", 40), Tree: s.fleet.tree(), Committed: time.Now().UTC().Truncate(time.Second)}
		s.commitToWorkers(sysctl(model.SettingCrashesPods))
		command := "'git revert --no-edit -m 1 " + s.w.git.Tip()[:12] + "'"
		require.Contains(s.t, s.requireRegressed(), command)

		s.fleet.bad["README.md"] = "Alice's notes"
		merge := gitsource.Revision{Commit: strings.Repeat("b", 40), Tree: s.fleet.tree(), Committed: time.Now().UTC().Truncate(time.Second)}
		s.locked(func() { s.w.monitor.reports.pushed(merge.Commit, s.fleet) })
		s.w.git.Pull(own, merge)
		s.sleep(3 * time.Minute)
		require.Contains(s.t, s.shownRemedies(), command)

		s.fleet.bad["README.md"] = "Bob's notes"
		s.push("a readme")
		s.sleep(3 * time.Minute)
		require.Contains(s.t, s.shownRemedies(), command, s.read().Sync.Message)
	}, unreported)
}
