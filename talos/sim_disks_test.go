//go:build !unit

package talos_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/talossim"
)

func TestSim_WipeDevices(t *testing.T) {
	r := startRig(t, talossim.Options{First: "127.0.40.201", TimeScale: 30, Nodes: []talossim.NodeSpec{{
		Name: "cp-1", Used: true, Disks: []talossim.DiskSpec{
			{DevPath: "/dev/sda"},
			{DevPath: "/dev/sdb", Serial: "full", Size: 1 << 30, Partitions: []talossim.PartitionSpec{{Label: "data", Filesystem: "ext4", Size: 1 << 30}}},
			{DevPath: "/dev/sdc", Partitions: []talossim.PartitionSpec{{Filesystem: "lvm2-pv"}}},
		},
	}}})
	r.cluster.Spec.ControlPlane.Count = 1
	n := r.farm.Nodes()[0]
	o := r.seen(n, "waits in maintenance", func(o talos.Observation) bool { return o.Mode == talos.ModeMaintenance && len(o.Disks) == 3 })
	require.Nil(t, o.Disks[0].Layout, "layouts are read only on request")
	session, err := r.client.DialMaintenance(r.soon(), r.target(n), o.Fingerprint)
	require.NoError(t, err)
	defer session.Close()
	disks := func() []talos.Disk {
		disks, err := session.Disks(r.soon())
		require.NoError(t, err)
		return disks
	}
	refused := func(why string, names ...string) {
		t.Helper()
		before := disks()
		var devices []talos.DeviceWipe
		for _, name := range names {
			devices = append(devices, talos.DeviceWipe{Name: name})
		}
		err := session.WipeDevices(r.soon(), devices)
		require.ErrorContains(t, err, why)
		require.Equal(t, talos.OutcomeRefused, talos.Classify(err))
		require.Equal(t, before, disks(), "a refusal wipes none of the devices")
	}

	found := disks()
	require.True(t, found[0].Layout.System)
	require.Equal(t, "volume META", found[0].Layout.Whole.UsedBy)
	require.Empty(t, found[1].Layout.Whole.UsedBy)
	require.Contains(t, found[2].Layout.Whole.UsedBy, "dm-0")
	refused(`in use by volume "META"`, "sdb", "sda")
	refused(`in use by disk "dm-0"`, "sdb", "sdc1")
	refused("not found", "sdb", "sdz")

	require.NoError(t, session.WipeDevices(r.soon(), []talos.DeviceWipe{{Name: "sda6", Drop: true}}))
	require.Equal(t, []string{"gpt", "partition EFI vfat", "partition META talosmeta"}, disks()[0].Contents)

	// A volume that lacks room takes the disk as soon as it is empty.
	r.configure(n, r.render(n, map[string]any{"apiVersion": "v1alpha1", "kind": "UserVolumeConfig", "name": "new",
		"provisioning": map[string]any{"diskSelector": map[string]any{"match": "disk.serial == 'full'"}, "minSize": "500MiB"}}))
	r.seen(n, "fails its volume", func(o talos.Observation) bool { return len(o.Volumes) == 1 && o.Volumes[0].Phase == "failed" })
	session = r.session(n)
	require.NoError(t, session.WipeDevices(r.soon(), []talos.DeviceWipe{{Name: "sdb1"}, {Name: "sdb"}}))
	target := r.target(n)
	target.Layouts = true
	now := r.client.Observe(r.soon(), target).Disks[1]
	require.Equal(t, []string{"gpt", "partition u-new xfs"}, now.Contents)
	require.NotEqual(t, found[1].Layout.Whole.UUID, now.Layout.Whole.UUID)
	require.ErrorContains(t, session.WipeDevices(r.soon(), []talos.DeviceWipe{{Name: "sdb"}}), `in use by volume "u-new"`)
}
