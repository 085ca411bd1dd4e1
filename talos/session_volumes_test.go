package talos

import (
	"fmt"
	"testing"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
)

func TestEtcdData_UnknownUntilDedicatedVolumeIsMounted(t *testing.T) {
	n := configuredNode(t)
	n.list = func(request *machineapi.ListRequest, _ grpc.ServerStreamingServer[machineapi.FileInfo]) error {
		return fmt.Errorf("lstat %s: no such file or directory", request.GetRoot())
	}
	session := dialed(t, n, RoleReader)
	data := func() Fact {
		fact, err := session.EtcdData(soon(t))
		require.NoError(t, err)
		return fact
	}
	for _, id := range []string{"EPHEMERAL", "ETCD"} {
		volume := block.NewVolumeStatus(block.NamespaceName, id)
		volume.TypedSpec().Type, volume.TypedSpec().Phase = block.VolumeTypePartition, block.VolumePhaseReady
		n.put(volume)
		require.Equal(t, Unknown, data(), id)

		mount := block.NewMountStatus(block.NamespaceName, id)
		mount.TypedSpec().Spec.VolumeID = id
		n.put(mount)
		require.Equal(t, No, data(), id)
	}
}
