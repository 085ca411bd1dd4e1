package status

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
)

func TestOldestToDrop(t *testing.T) {
	success := clusterstate.HistoryEntry{Files: "1", CommitOutcome: clusterstate.CommitOutcome{Result: clusterstate.ResultSuccess}}
	applied, refused := clusterstate.HistoryEntry{Files: "2"}, clusterstate.HistoryEntry{}
	require.Equal(t, 0, oldestToDrop([]clusterstate.HistoryEntry{success, success, applied}))
	require.Equal(t, 1, oldestToDrop([]clusterstate.HistoryEntry{success, applied, applied}))
	require.Equal(t, 2, oldestToDrop([]clusterstate.HistoryEntry{success, applied, refused, refused}))
}

func TestAdvanceHistory_IsBoundedAndKeepsTheAppliedCommit(t *testing.T) {
	c := &ClusterStatus{Ready: true, Reason: "Ready", Revision: RevisionStatus{Applied: "good"}}
	history := AddCommits(nil, []clusterstate.HistoryEntry{{Commit: c.Commit("good"), Files: "1"}}, "good", time.Unix(0, 0))
	for n := range 3 * maxHistory {
		history = AdvanceHistory(history, c, Applied{Files: "1"}, time.Unix(int64(n), 0))
		require.Equal(t, history, AdvanceHistory(history, c, Applied{Files: "1"}, time.Now()), "the same observation changes nothing")
		c.Revision.Refused = &RefusedRevision{Commit: fmt.Sprint("bad-", n)}
	}
	require.Len(t, history, maxHistory)
	require.Equal(t, "good", LastSuccess(history, clusterstate.Commit{}, "").Hash)
	require.Equal(t, fmt.Sprint("bad-", 3*maxHistory-2), history[maxHistory-1].Hash)
}
