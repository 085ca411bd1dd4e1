package talos

import (
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/talos/connection"
	"ichor.maesh.dev/talos/secretbundle"
)

func TestReset_WholeDiskSparesOtherDisks(t *testing.T) {
	reset := func(ephemeralOn string) (sent bool) {
		n := configuredNode(t)
		system := block.NewSystemDisk(block.NamespaceName, block.SystemDiskID)
		system.TypedSpec().DevPath = "/dev/sda"
		n.put(system)
		volume := block.NewVolumeStatus(block.NamespaceName, "EPHEMERAL")
		volume.TypedSpec().ParentLocation = ephemeralOn
		n.put(volume)

		err := dialed(t, n, secretbundle.RoleAdmin).Reset(soon(t), ResetRequest{Partitions: []string{"STATE"}, WholeDisk: true})
		if n.lastReset == nil {
			require.ErrorIs(t, err, connection.ErrNotSent)
			return false
		}
		require.NoError(t, err)
		require.Empty(t, n.lastReset.GetSystemPartitionsToWipe())
		return true
	}
	require.True(t, reset("/dev/sda"))
	require.False(t, reset("/dev/sdb"))
}
