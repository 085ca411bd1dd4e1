package soak

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
)

func TestUnstage_AgentKilled(t *testing.T) {
	t.Parallel()
	killAtEachEffect(t, "removing staged configs in a freeze", 1, func(s *scenario, arm func()) {
		s.commit(fileWith("good"))
		s.await("the staged configs", func(state *clusterstate.State) bool {
			return state.Machines["cp-1"].StagedDigest != "" && state.Machines["w-1"].StagedDigest != ""
		})
		arm()
		s.freezeFor(24 * time.Hour)
		s.sleep(6 * time.Minute)
		require.Empty(s.t, s.having("good"))
		require.Empty(s.t, s.calls("reboot"))
	}, withReboots("manual"))
}

func TestWaveRollback_AgentKilled(t *testing.T) {
	t.Parallel()
	killAtEachEffect(t, "rolling back a wave of workers", 3, func(s *scenario, arm func()) {
		s.breakWith(fragile, "w-2", "w-3")
		s.commit(fileWith(fragile))
		s.await("the boots", func(*clusterstate.State) bool {
			return s.machine("w-2").Active.Has(fragile) && s.machine("w-3").Active.Has(fragile)
		})
		s.sleep(9 * time.Minute)
		arm()
		s.awaitStatus("w-2", "^RolloutStopped: .* was rolled back")
		s.awaitStatus("w-3", "^RolloutStopped: .* was rolled back")
		s.awaitCordons()
		require.Equal(s.t, []string{"cp-1", "w-1"}, s.having(fragile))
		require.Equal(s.t, []string{"cp-1", "w-1", "w-2", "w-2", "w-3", "w-3"}, slices.Sorted(slices.Values(s.calls("reboot"))))
	}, inWavesOf(2))
}

func TestPausedInstall_AgentKilled(t *testing.T) {
	t.Parallel()
	killAtEachEffect(t, "finishing an install that was paused and reverted", 1, func(s *scenario, arm func()) {
		s.bump("v1.13.7", "v1.36.2")
		s.await("the install", func(state *clusterstate.State) bool { return state.Machines["w-1"].InstalledOn != "" })
		s.cluster.paused = "w-1"
		s.bump("v1.13.6", "v1.36.2")
		s.sleep(5 * time.Minute)
		arm()
		s.cluster.paused = ""
		s.push("the end of the pause")
		s.await("the end of the upgrade", func(state *clusterstate.State) bool { return state.Upgrade == nil })
		require.True(s.t, s.machine("w-1").RunsDefault())
		require.Equal(s.t, []string{"cp-1", "w-1"}, s.calls("reboot"))
		s.awaitCordons()
	})
}
