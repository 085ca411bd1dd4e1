package soak

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/support/statetest"
)

func TestUpgrade_CountsAReinstalledMachineOnce(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		upgradeTalos(s)
		s.await("the first machine is upgraded", func(state *clusterstate.State) bool { return state.Upgrade != nil && state.Upgrade.Done == 1 })
		reinstall := s.typed("ichor node upgrade cp-1")
		s.await("the upgrade ends", func(state *clusterstate.State) bool {
			if u := state.Upgrade; u != nil {
				require.LessOrEqual(s.t, u.Done+u.Left, 3, statetest.Message(state.Ready))
			}
			return state.Upgrade == nil
		})
		s.awaitOperation(reinstall, clusterstate.OperationCompleted)
	})
}
