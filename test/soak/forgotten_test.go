package soak

import (
	"maps"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
)

func TestLong_ForgottenOperationReturnsAfterSixWeeks(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.awaitOperation(s.signAction("reboot", "w-1", ""), clusterstate.OperationCompleted)
		files := maps.Clone(s.fleet.operations)
		s.withAgentDown(func() {
			time.Sleep(40 * 24 * time.Hour)
			clear(s.fleet.operations)
			s.push("delete a forgotten operation")
		})
		s.await("the state to drop its record", func(state *clusterstate.State) bool { return len(state.Operations) == 0 })

		maps.Copy(s.fleet.operations, files)
		s.push("revert the deletion")
		s.sleep(30 * time.Minute)
		require.Empty(s.t, s.state().Operations)
		require.Equal(s.t, []string{"w-1"}, s.calls("reboot"))
	})
}
