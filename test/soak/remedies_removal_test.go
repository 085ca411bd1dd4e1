package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

func TestRemedies_NoRemovalDuringARestore(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.awaitFirstSnapshot()
		s.die("w-1")
		s.sleep(10 * time.Minute)
		require.Contains(s.t, s.shownRemedies(), "node remove w-1 --gone")
		require.True(s.t, s.restore(s.cluster, 0, ""))
		s.await("the restore", func(state *clusterstate.State) bool { return readout.Of(state.Ready).Reason == "Restoring" })
		require.NotContains(s.t, s.shownRemedies(), "node remove w-1 --gone")
		s.awaitOperation("op-1", clusterstate.OperationCompleted)
		s.removeAsPrinted("w-1")
	}, withBackups)
}

func TestRemedies_NoRemovalDuringTheRemoval(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.die("w-1")
		s.sleep(10 * time.Minute)
		// The status of a Pending removal also outlasts its start, until the next pass.
		s.signAction("reboot", "w-2", "    skipDrain: true\n")
		s.awaitCall("reboot", "w-2")
		removal := s.signAction("remove", "w-1", "    gone: true\n")
		s.awaitOperation(removal, clusterstate.OperationPending)
		require.NotContains(s.t, s.shownRemedies(), "node remove w-1 --gone")
		s.awaitOperation(removal, clusterstate.OperationCompleted)
	})
}
