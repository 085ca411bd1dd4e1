package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
)

// The state has the new commit before the history has its rows.
func TestHistory_KeepsTheRowsOfAPushAfterACrash(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.sleep(time.Minute)
		first := s.killAtHistoryWrite(1)
		s.cluster.reboot++
		reverted := s.pushAs("alice", "a change")
		s.cluster.reboot--
		s.pushAs("alice", "its revert")
		s.cluster.live++
		kept := s.pushAs("bob", "another change")
		s.settled(kept)
		s.sleep(time.Minute)

		require.True(s.t, first.isDead())
		outcome := s.read().OutcomeOf(reverted)
		require.Equal(s.t, "failure Reverted", string(outcome.Result)+" "+outcome.Reason)
		require.Equal(s.t, clusterstate.ResultSuccess, s.row(kept).Result)
		require.Len(s.t, s.read().History, 4)
	})
}
