package talos

import (
	"fmt"
	"testing"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/talos/secretbundle"
)

func TestEtcdData_UnknownUntilDedicatedVolumeIsMounted(t *testing.T) {
	n := configuredNode(t)
	n.list = func(request *machineapi.ListRequest, _ grpc.ServerStreamingServer[machineapi.FileInfo]) error {
		return fmt.Errorf("lstat %s: no such file or directory", request.GetRoot())
	}
	session := dialed(t, n, secretbundle.RoleReader)
	data := func() fact.Fact {
		fact, err := session.EtcdData(soon(t))
		require.NoError(t, err)
		return fact
	}
	for _, id := range []string{"EPHEMERAL", "ETCD"} {
		volume := block.NewVolumeStatus(block.NamespaceName, id)
		volume.TypedSpec().Type, volume.TypedSpec().Phase = block.VolumeTypePartition, block.VolumePhaseReady
		n.put(volume)
		require.Equal(t, fact.Unknown, data(), id)

		mount := block.NewMountStatus(block.NamespaceName, id)
		mount.TypedSpec().Spec.VolumeID = id
		n.put(mount)
		require.Equal(t, fact.No, data(), id)
	}
}

func TestReset_ForEtcdWipesOnlyItsPartition(t *testing.T) {
	for dedicated, want := range map[string][]string{"ETCD": {"ETCD"}, "CRI": {"CRI", "EPHEMERAL"}} {
		n := configuredNode(t)
		volume := block.NewVolumeStatus(block.NamespaceName, dedicated)
		volume.TypedSpec().Type, volume.TypedSpec().Location = block.VolumeTypePartition, "/dev/vda7"
		n.put(volume)
		require.NoError(t, dialed(t, n, secretbundle.RoleAdmin).Reset(soon(t), ResetRequest{Partitions: []string{"EPHEMERAL"}, ForEtcd: true, Reboot: true}))
		var labels []string
		for _, partition := range n.lastReset.GetSystemPartitionsToWipe() {
			labels = append(labels, partition.GetLabel())
		}
		require.Equal(t, want, labels)
		require.Equal(t, want[len(want)-1], render.Installation{Dedicated: dedicated + ", LOG"}.EtcdPartition())
	}
}
