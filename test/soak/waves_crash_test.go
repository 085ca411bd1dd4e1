package soak

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
)

// The agent dies after each state write and call, from the end of the first worker on.
func TestWaves_AgentKilled(t *testing.T) {
	t.Parallel()
	for _, change := range waveChanges {
		atEachPoint(t, "a wave of workers, "+change.name, 3, func(t *testing.T, n int) (killed bool) {
			play(t, 1, 3, func(s *scenario) {
				killed = killInWave(s, change, n)
				require.True(s.t, killed || n > 4, "the crash points were not reached")
			}, inWavesOf(2))
			return killed
		})
	}
}

func killInWave(s *scenario, change waveChange, point int) (killed bool) {
	first := s.hosts[0].process
	s.locked(func() {
		s.w.onWrite = func(state *clusterstate.State) {
			if len(state.Proved) > 0 {
				s.w.onWrite = nil
				killAtEffect(first, point)
			}
		}
	})
	change.commit(s)
	machines := []string{"cp-1", "w-1", "w-2", "w-3"}
	s.await("the end", func(*clusterstate.State) bool { return len(s.unsettledCluster(s.cluster)) == 0 })
	if change.call == "install" || change.call == "reboot" {
		require.ElementsMatch(s.t, machines, s.calls("reboot"))
	}
	if change.call == "install" {
		require.ElementsMatch(s.t, machines, s.calls("install"))
	}
	return first.isDead()
}
