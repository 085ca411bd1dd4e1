package placement

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/talos"
)

const gib = 1 << 30

func newDisk(path, transport string, size uint64, format string, partitions ...talos.BlockDevice) talos.Disk {
	return talos.Disk{Path: path, Transport: transport, Size: size * gib, Layout: &talos.Layout{
		Whole: talos.BlockDevice{Format: format, Size: size * gib}, Partitions: partitions,
		System: len(partitions) > 0 && partitions[0].Label == "META",
	}}
}

func TestPredict(t *testing.T) {
	volume := func(kind, name, selector, more string) string {
		return fmt.Sprintf("---\napiVersion: v1alpha1\nkind: %s\nname: %s\nprovisioning: {diskSelector: {match: '%s'}, %s}\n", kind, name, selector, more)
	}
	const nvme = `disk.transport == "nvme"`
	user := func(name, selector, more string) string { return volume("UserVolumeConfig", name, selector, more) }
	whole := user("a", nvme, "") + "volumeType: disk\n"
	existing := "---\napiVersion: v1alpha1\nkind: ExistingVolumeConfig\nname: a\ndiscovery: {volumeSelector: {match: 'volume.label == \"media\"'}}\n"
	installed := newDisk("/dev/sda", "sata", 100, "gpt", talos.BlockDevice{Label: "META", Size: gib}, talos.BlockDevice{Label: "EPHEMERAL", Size: 99 * gib})
	empty, second := newDisk("/dev/nvme0n1", "nvme", 200, ""), newDisk("/dev/nvme1n1", "nvme", 900, "")
	readOnly := empty
	readOnly.ReadOnly = true
	for name, c := range map[string]struct {
		config  string
		disks   []talos.Disk
		install string
		want    string
	}{
		"no such disk":    {user("a", nvme, "minSize: 500GiB"), []talos.Disk{installed, readOnly}, "", "u-a: its selector matches none of /dev/sda, /dev/nvme0n1"},
		"too small":       {user("a", nvme, "minSize: 500GiB"), []talos.Disk{installed, empty}, "", "u-a: it needs 500.0 GiB, and /dev/nvme0n1 has 200.0 GiB free"},
		"first that fits": {user("a", nvme, "minSize: 500GiB"), []talos.Disk{installed, empty, second}, "", "u-a: new /dev/nvme1n1 900"},
		"other format": {user("a", nvme, "minSize: 1GiB"), []talos.Disk{installed, newDisk("/dev/nvme0n1", "nvme", 9, "bluestore")}, "",
			"u-a: it needs 1.0 GiB, and /dev/nvme0n1 is formatted as bluestore"},
		"found by its label on any disk": {user("a", nvme, "minSize: 1GiB"),
			[]talos.Disk{installed, empty, newDisk("/dev/sdb", "sata", 9, "gpt", talos.BlockDevice{Label: "u-a", Size: 5 * gib})}, "", "u-a: found /dev/sdb 5"},
		"smallest first, and the rest has no room": {
			user("a", nvme, "minSize: 1GiB") + user("b", nvme, "minSize: 1GiB") + volume("SwapVolumeConfig", "c", nvme, "maxSize: 8GiB") +
				volume("RawVolumeConfig", "d", nvme, "maxSize: 50GiB"), []talos.Disk{installed, empty}, "",
			"s-c: new /dev/nvme0n1 8, r-d: new /dev/nvme0n1 50, u-a: new /dev/nvme0n1 142, u-b: it needs 1.0 GiB, and /dev/nvme0n1 has 0 B free"},
		"a percentage": {user("a", nvme, "maxSize: 25%"), []talos.Disk{installed, empty}, "", "u-a: new /dev/nvme0n1 50"},
		"EPHEMERAL fills a new system disk": {user("a", "system_disk", "minSize: 1GiB"), []talos.Disk{empty}, empty.Path,
			"u-a: it needs 1.0 GiB, and /dev/nvme0n1 has 0 B free, because EPHEMERAL fills the system disk unless a VolumeConfig limits it before the installation"},
		"a limited EPHEMERAL leaves room": {user("a", "system_disk", "minSize: 1GiB") + volume("VolumeConfig", "EPHEMERAL", "system_disk", "maxSize: 40GiB"),
			[]talos.Disk{newDisk("/dev/sda", "sata", 200, "ext4")}, "/dev/sda", "u-a: new /dev/sda 158"},
		"a whole disk":       {whole, []talos.Disk{installed, empty}, "", "u-a: new /dev/nvme0n1 200"},
		"a formatted one":    {whole, []talos.Disk{installed, newDisk("/dev/nvme0n1", "nvme", 9, "xfs")}, "", "u-a: found /dev/nvme0n1 9"},
		"two whole disks":    {whole, []talos.Disk{installed, empty, second}, "", "u-a: it takes a whole disk, and its selector matches /dev/nvme0n1, /dev/nvme1n1"},
		"a directory":        {"---\napiVersion: v1alpha1\nkind: UserVolumeConfig\nname: a\nvolumeType: directory\n", []talos.Disk{installed}, "", ""},
		"no existing volume": {existing, []talos.Disk{installed}, "", "e-a: its selector matches no volume on /dev/sda"},
		"an existing volume": {existing, []talos.Disk{installed, newDisk("/dev/sdb", "sata", 9, "gpt", talos.BlockDevice{FormatLabel: "media", Size: 3 * gib})}, "",
			"e-a: found /dev/sdb 3"},
	} {
		provider, err := configloader.NewFromBytes([]byte(c.config))
		require.NoError(t, err, name)
		var got []string
		for _, v := range Predict(provider, c.disks, c.install) {
			state := map[bool]string{false: "new", true: "found"}[v.Exists]
			got = append(got, v.ID+": "+cmp.Or(v.Problem, fmt.Sprintf("%s %s %.0f", state, v.Disk, float64(v.Size)/gib)))
		}
		require.Equal(t, c.want, strings.Join(got, ", "), name)
	}
}
