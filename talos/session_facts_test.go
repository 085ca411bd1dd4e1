package talos

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"

	"ichor.maesh.dev/internal/secret/scrub"
)

func TestObserve_KeepsFactsThatMatchSecrets(t *testing.T) {
	n := configuredNode(t)
	n.setEphemeral(block.VolumePhaseReady, true)
	hostname := network.NewHostnameStatus(network.NamespaceName, network.HostnameID)
	hostname.TypedSpec().Hostname = "control-1"
	n.put(hostname)
	want := testClient(t).Observe(soon(t), n.target)
	require.NotEmpty(t, want.Etcd.Members)

	client := testClient(t)
	client.scrubber = scrub.New(want.UUID, want.Hostname, want.TalosVersion, want.Etcd.Service, want.Etcd.Members[0].PeerURLs[0])
	got := client.Observe(soon(t), n.target)
	require.Equal(t, want.Etcd.Members, got.Etcd.Members)
	require.Equal(t, []string{want.UUID, "control-1", "v1.13.6", "Running"}, []string{got.UUID, got.Hostname, got.TalosVersion, got.Etcd.Service})
}

func TestDisk_KeepsFactsThatMatchSecrets(t *testing.T) {
	session := &Session{scrubber: scrub.New("EPHEMERAL", "/dev/sda", "canary-passphrase")}
	disk := block.NewDisk(block.NamespaceName, "sda")
	disk.TypedSpec().DevPath = "/dev/sda"
	disk.TypedSpec().Model = strings.Repeat("x", 290) + "canary-passphrase"
	volume := block.NewDiscoveredVolume(block.NamespaceName, "sda4")
	*volume.TypedSpec() = block.DiscoveredVolumeSpec{ParentDevPath: "/dev/sda", PartitionLabel: "EPHEMERAL", Name: "xfs"}

	got := session.disk(disk, []*block.DiscoveredVolume{volume})
	require.Equal(t, []string{"partition EPHEMERAL xfs"}, got.Contents)
	require.Equal(t, "/dev/sda", got.Path)
	require.NotContains(t, got.Model, "canary", "truncation must not leave half of a secret")
}
