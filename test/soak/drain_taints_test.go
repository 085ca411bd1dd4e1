package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
)

func TestDrain_TaintedWorkerIsNoRoom(t *testing.T) {
	t.Parallel()
	for _, change := range waveChanges[1:3] {
		t.Run(change.name, func(t *testing.T) {
			play(t, 1, 2, func(s *scenario) {
				s.holdDrain("w-1")
				change.commit(s)
				s.sleep(time.Hour)
				require.NotContains(s.t, s.calls("reboot"), "w-1")
				s.awaitOperation(s.follow("w-1 --skip-drain"), clusterstate.OperationCompleted)
				s.awaitReady()
			}, func(s *scenario) { s.cluster.dedicated, s.cluster.tainted = true, "w-2" })
		})
	}
}

// The status offers to reboot a staged worker. That command would pause if no machine can take its pods.
func TestDrain_PrintedRebootWorksWithoutRoom(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.cluster.reboots = "manual"
		s.commit(fileWith("good"))
		s.awaitOperation(s.follow("node reboot w-1"), clusterstate.OperationCompleted)
		require.Contains(s.t, s.having("good"), "w-1")
	}, func(s *scenario) { s.cluster.dedicated, s.cluster.tainted = true, "w-2" })
}
