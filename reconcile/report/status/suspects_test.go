package status

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestRevert_NamesOnlyTheCommitsBehindAFailure(t *testing.T) {
	changes := func(commit string, kind clusterstate.PartKind, machines ...string) statefile.SuspectCommit {
		return statefile.SuspectCommit{Commit: commit, Parts: map[clusterstate.PartKind][]string{kind: machines}}
	}
	c := &ClusterStatus{Revision: RevisionStatus{Applied: "bump"}, upgradeWaits: true, Suspects: &statefile.Suspects{Commits: []statefile.SuspectCommit{
		changes("bump", clusterstate.PartTalos), changes("fix", clusterstate.PartConfig, "w-2"), changes("workers", clusterstate.PartConfig, "w-1", "w-2"),
	}}}
	advice := func(machine string) string {
		return c.complete(Problem{Reason: "RolloutStopped", Machines: []string{machine}, Remedies: []remedy.Remedy{remedy.Revert}}).Remedy
	}
	require.Equal(t, "revert the earlier commit with 'git revert --no-edit -m 1 workers'", advice("w-1"))
	require.Equal(t, "revert whichever commits are at fault, of fix, workers", advice("w-2"))
	require.Equal(t, "revert the commit that last changed cp-1", advice("cp-1"))

	c.held, c.HeldChanges = []string{"bump"}, &statefile.HeldChanges{"bump": {"fix", "workers"}}
	require.Contains(t, advice("w-2"), "'git revert --no-edit -m 1 fix workers'", "the hold's revert is the only one")
}

func TestOutcomeOf_WaitsForTheHistoryOfARevert(t *testing.T) {
	first := clusterstate.HistoryEntry{Commit: clusterstate.Commit{Hash: "first"}, Files: "1", CommitOutcome: clusterstate.CommitOutcome{Result: clusterstate.ResultPending}}
	c := &ClusterStatus{Ready: true, Reason: "Ready", Revision: RevisionStatus{Applied: "revert"}, History: []clusterstate.HistoryEntry{first}}
	require.Equal(t, clusterstate.ResultSuccess, c.OutcomeOf("revert").Result)
	require.Equal(t, clusterstate.ResultPending, c.OutcomeOf("first").Result)
}
