package soak

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

func TestReclaim_DataDiskOfARunningMachine(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		m := s.machine("w-1")
		s.locked(func() {
			m.DataDisks = []model.DataDisk{model.UsedDisk("kept", "a", "xfs"), model.UsedDisk("old", "b", "ext4")}
		})
		name := s.signAction("reclaim", "w-1", `    confirm: w-1
    reclaim:
      mode: running
      disks:
      - {serial: old, size: 107374182400, whole: true, erase: [partition b ext4 part-old, gpt table-old]}
`)
		s.awaitOperation(name, clusterstate.OperationCompleted)
		require.Equal(s.t, []string{"w-1"}, s.calls("wipe-disks"))
		s.locked(func() {
			require.Equal(s.t, []model.DataDisk{model.UsedDisk("kept", "a", "xfs"), {Serial: "old"}}, m.DataDisks)
		})
	})
}
