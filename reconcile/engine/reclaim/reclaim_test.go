package reclaim

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

func dataDisk(name, serial string) talos.Disk {
	return talos.Disk{Path: "/dev/" + name, Serial: serial, Size: 1 << 30, Layout: &talos.Layout{
		Whole:      talos.BlockDevice{Name: name, Format: "gpt", UUID: "table"},
		Partitions: []talos.BlockDevice{{Name: name + "1", Label: "u-data", Format: "xfs", UUID: "data"}},
	}}
}

func TestResolve_DataDisk(t *testing.T) {
	signed := schema.Reclaim{Mode: schema.ReclaimRunning, Disks: []schema.ReclaimDisk{Pin(schema.ReclaimRunning, dataDisk("sdb", "A"), true)}}
	for name, c := range map[string]struct {
		change         func(pinned, other *talos.Disk)
		wiped, refusal string
	}{
		"unchanged":     {change: func(_, _ *talos.Disk) {}, wiped: "sdb1,sdb"},
		"names swapped": {change: func(d, o *talos.Disk) { d.Serial, o.Serial = o.Serial, d.Serial }, wiped: "sdc1,sdc"},
		"already empty": {change: func(d, _ *talos.Disk) { d.Layout = &talos.Layout{} }, wiped: "none"},
		"replaced":      {change: func(d, _ *talos.Disk) { d.Serial = "C" }, refusal: ErrChanged.Error()},
		"resized":       {change: func(d, _ *talos.Disk) { d.Size++ }, refusal: ErrChanged.Error()},
		"reformatted":   {change: func(d, _ *talos.Disk) { d.Layout.Partitions[0].UUID = "new" }, refusal: ErrChanged.Error()},
		"same serial":   {change: func(_, o *talos.Disk) { o.Serial = "A" }, refusal: "/dev/sdb and /dev/sdc both have"},
		"not probed":    {change: func(d, _ *talos.Disk) { d.Layout = nil }, refusal: "is unknown"},
		"system disk":   {change: func(d, _ *talos.Disk) { d.Layout.System = true }, refusal: "is the system disk"},
		"read-only":     {change: func(d, _ *talos.Disk) { d.ReadOnly = true }, refusal: "is read-only"},
		"mounted":       {change: func(d, _ *talos.Disk) { d.Layout.Partitions[0].UsedBy = "volume u-data" }, refusal: "/dev/sdb1 is in use"},
		"in an array":   {change: func(d, _ *talos.Disk) { d.Layout.Whole.UsedBy = "md0" }, refusal: "/dev/sdb is in use"},
	} {
		t.Run(name, func(t *testing.T) {
			disks := []talos.Disk{dataDisk("sdb", "A"), dataDisk("sdc", "B")}
			c.change(&disks[0], &disks[1])
			devices, err := Resolve(signed, disks)
			if c.refusal != "" {
				require.ErrorContains(t, err, c.refusal)
				require.Empty(t, devices)
				return
			}
			require.NoError(t, err)
			require.Equal(t, c.wiped, Names(devices))
		})
	}
}

func TestResolve_OldInstallationKeepsBootPartitions(t *testing.T) {
	disk := dataDisk("sda", "A")
	disk.Layout.System = true
	disk.Layout.Partitions = append(disk.Layout.Partitions,
		talos.BlockDevice{Name: "sda2", Label: "STATE", Format: "xfs"}, talos.BlockDevice{Name: "sda3", Label: "EPHEMERAL", Format: "xfs"})
	resolve := func(pin schema.ReclaimDisk) ([]talos.DeviceWipe, error) {
		return Resolve(schema.Reclaim{Mode: schema.ReclaimMaintenance, Disks: []schema.ReclaimDisk{pin}}, []talos.Disk{disk})
	}
	for named, want := range map[bool]string{false: "sda3", true: "sda1,sda3"} {
		devices, err := resolve(Pin(schema.ReclaimMaintenance, disk, named))
		require.NoError(t, err)
		require.Equal(t, want, Names(devices), "named: %t", named)
	}

	edited := Pin(schema.ReclaimMaintenance, disk, false)
	edited.Erase = append(edited.Erase, "partition STATE xfs")
	_, err := resolve(edited)
	require.ErrorContains(t, err, "is needed to boot Talos")
}
