// Package placement predicts the disk on which Talos puts each declared volume.
//
// It follows Talos's volume controller (controllers/block/internal/volumes), except that it
// takes a disk's unpartitioned space to be in one piece.
package placement

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	blockpb "github.com/siderolabs/talos/pkg/machinery/api/resource/definitions/block"
	"github.com/siderolabs/talos/pkg/machinery/cel"
	"github.com/siderolabs/talos/pkg/machinery/cel/celenv"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/imager/quirks"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/bytesize"
	"ichor.maesh.dev/talos"
)

// Volume is the prediction for one volume. Either Disk or Problem is set.
type Volume struct {
	// ID is Talos's, such as u-data.
	ID   string
	Disk string
	Size uint64
	// Exists means that Talos finds the volume and keeps its data.
	Exists  bool
	Problem string
}

// disk is a disk as it will be once the earlier volumes are created.
type disk struct {
	talos.Disk
	system bool
	// format is "" for an empty disk, gpt, or a file system.
	format     string
	free       uint64
	partitions []talos.BlockDevice
}

// tableSize is what a partition table and its alignment take.
const tableSize = 2 << 20

// Predict returns the declared volumes that need a disk, in the order in which Talos creates them.
// installDisk is the disk that a first config installs Talos on, or "". Disks need their layouts.
func Predict(c config.Provider, observed []talos.Disk, installDisk string) []Volume {
	var disks []*disk
	for _, o := range observed {
		if o.Layout != nil {
			disks = append(disks, prepare(o, o.Path == installDisk))
		}
	}
	for _, r := range systemRequests(c) {
		place(r, disks)
	}
	var volumes []Volume
	for _, existing := range c.ExistingVolumeConfigs() {
		volumes = append(volumes, find(constants.ExistingVolumePrefix+existing.Name(), existing.VolumeDiscovery().VolumeSelector(), disks))
	}
	for _, r := range userRequests(c) {
		volumes = append(volumes, place(r, disks))
	}
	return volumes
}

func prepare(o talos.Disk, installs bool) *disk {
	d := &disk{Disk: o, system: o.Layout.System || installs, format: o.Layout.Whole.Format, partitions: slices.Clone(o.Layout.Partitions)}
	// Talos skips the installation on a disk that already has it.
	if installs && d.partition(constants.MetaPartitionLabel) == nil {
		sizes := quirks.New("").PartitionSizes()
		d.format, d.partitions = "gpt", []talos.BlockDevice{{Size: sizes.UKIEFISize() + sizes.METASize() + sizes.StateSize()}}
	}
	used := uint64(tableSize)
	for _, p := range d.partitions {
		used += p.Size
	}
	d.free = o.Size - min(o.Size, used)
	return d
}

func (d *disk) partition(label string) *talos.BlockDevice {
	if n := slices.IndexFunc(d.partitions, func(p talos.BlockDevice) bool { return p.Label == label }); n >= 0 {
		return &d.partitions[n]
	}
	return nil
}

// place finds a volume by its label, or else creates it on the first matching disk with room.
func place(r request, disks []*disk) Volume {
	var matching []*disk
	for _, d := range disks {
		if p := d.partition(r.id); p != nil && !r.whole {
			return Volume{ID: r.id, Disk: d.Path, Size: p.Size, Exists: true}
		}
		matches, err := r.matches(d)
		if err != nil {
			return Volume{ID: r.id, Problem: "its disk selector fails: " + err.Error()}
		}
		if matches && !d.ReadOnly {
			matching = append(matching, d)
		}
	}
	switch {
	case len(matching) == 0:
		return Volume{ID: r.id, Problem: "its selector matches none of " + paths(disks)}
	case r.whole:
		return placeWhole(r, matching)
	}
	var rejections []string
	for _, d := range matching {
		switch {
		case d.format != "" && d.format != "gpt":
			rejections = append(rejections, d.Path+" is formatted as "+d.format)
		case d.free < r.size.MinSize && d.system:
			rejections = append(rejections, fmt.Sprintf("%s has %s free, because EPHEMERAL fills the system disk unless a VolumeConfig limits it before the installation",
				d.Path, bytesize.Text(d.free)))
		case d.free < r.size.MinSize:
			rejections = append(rejections, fmt.Sprintf("%s has %s free", d.Path, bytesize.Text(d.free)))
		default:
			size, err := r.size.ResolveMaxSize(d.free)
			if err != nil {
				return Volume{ID: r.id, Problem: err.Error()}
			}
			size = min(cmp.Or(size, d.free), d.free)
			d.format, d.free = "gpt", d.free-size
			return Volume{ID: r.id, Disk: d.Path, Size: size}
		}
	}
	return Volume{ID: r.id, Problem: fmt.Sprintf("it needs %s, and %s", bytesize.Text(r.size.MinSize), strings.Join(rejections, "; "))}
}

// placeWhole places a volume that takes a whole disk. Talos finds it by its selector alone.
func placeWhole(r request, matching []*disk) Volume {
	d := matching[0]
	switch {
	case len(matching) > 1:
		return Volume{ID: r.id, Problem: "it takes a whole disk, and its selector matches " + paths(matching)}
	case d.format == "gpt":
		return Volume{ID: r.id, Problem: "it takes a whole disk, and " + d.Path + " has a partition table"}
	}
	exists := d.format != ""
	d.format, d.free = cmp.Or(d.format, "volume "+r.id), 0
	return Volume{ID: r.id, Disk: d.Path, Size: d.Size, Exists: exists}
}

func paths(disks []*disk) string {
	all := xslices.Map(disks, func(d *disk) string { return d.Path })
	return cmp.Or(strings.Join(all, ", "), "its disks")
}

// find returns the first device that the selector of an existing volume matches.
func find(id string, selector cel.Expression, disks []*disk) Volume {
	for _, d := range disks {
		for n, device := range append([]talos.BlockDevice{d.Layout.Whole}, d.partitions...) {
			volume := &blockpb.DiscoveredVolumeSpec{DevPath: "/dev/" + device.Name, Size: device.Size, Name: device.Format,
				Label: device.FormatLabel, Uuid: device.FormatUUID, PartitionLabel: device.Label}
			if n > 0 {
				volume.PartitionUuid, volume.ParentDevPath = device.UUID, d.Path
			}
			matches, err := selector.EvalBool(celenv.VolumeLocator(), map[string]any{"volume": volume, "disk": d.Spec()})
			if err != nil {
				return Volume{ID: id, Problem: "its volume selector fails: " + err.Error()}
			}
			if matches {
				return Volume{ID: id, Disk: d.Path, Size: device.Size, Exists: true}
			}
		}
	}
	return Volume{ID: id, Problem: "its selector matches no volume on " + paths(disks)}
}
