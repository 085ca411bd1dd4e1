// Package reclaim maps between a machine's disks and what a signed reclaim pins. The plan, the
// agent's decision and the gate all use it, so they refuse the same disks. It does no I/O.
package reclaim

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/constants"

	"ichor.maesh.dev/internal/machineconfig/installdisk"
	"ichor.maesh.dev/internal/problem/diag"
	"ichor.maesh.dev/internal/problem/remedy"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

// bootLabels are the partitions that Talos needs to boot, or holds even in maintenance mode.
var bootLabels = []string{
	constants.EFIPartitionLabel, constants.BIOSGrubPartitionLabel, constants.BootPartitionLabel, constants.MetaPartitionLabel, constants.StatePartitionLabel,
}

// ErrChanged is wrapped by errors that only a new operation can resolve.
var ErrChanged = errors.New("it has changed since the operation was signed")

// Command returns the command line that reclaims a machine.
func Command(cluster, machine string) string {
	return remedy.Reclaim(machine).Bind(remedy.Cluster, cluster).Steps[0].Line()
}

// ascii keeps text from a machine within what an operation file allows.
func ascii(text string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return '?'
		}
		return r
	}, text)
}

// Content is a partition, or the signature of a whole disk.
type Content struct {
	talos.BlockDevice
	Partition bool
}

// Signature is the content's entry in schema.ReclaimDisk.Erase.
func (c Content) Signature() string {
	kind := ""
	if c.Partition {
		kind = "partition"
	}
	return ascii(strings.Join(strings.Fields(kind+" "+c.Label+" "+c.Format+" "+c.UUID), " "))
}

// Contents returns a disk's partitions, followed by its own signature if it has one.
func Contents(disk talos.Disk) (contents []Content) {
	if disk.Layout == nil {
		return nil
	}
	for _, p := range disk.Layout.Partitions {
		contents = append(contents, Content{p, true})
	}
	if disk.Layout.Whole.Format != "" {
		contents = append(contents, Content{disk.Layout.Whole, false})
	}
	return contents
}

// identity returns a pin without contents.
func identity(disk talos.Disk) schema.ReclaimDisk {
	pin := schema.ReclaimDisk{Serial: ascii(disk.Serial), WWID: ascii(disk.WWID), Size: int(disk.Size)}
	if pin.Serial == "" && pin.WWID == "" {
		pin.BusPath = ascii(disk.BusPath)
	}
	return pin
}

// Pin returns what a reclaim erases from a disk. Unless the disk is named, that is only Talos's
// system data. The pin's Erase is empty if there is nothing.
func Pin(mode string, disk talos.Disk, named bool) schema.ReclaimDisk {
	pin := identity(disk)
	// Talos refuses its own disk as a whole, so maintenance mode drops the data partitions instead.
	pin.Whole = named && (mode != schema.ReclaimMaintenance || disk.Layout == nil || !disk.Layout.System)
	for _, c := range Contents(disk) {
		reset := mode == schema.ReclaimRemoved && c.Label == constants.StatePartitionLabel
		switch {
		case pin.Whole, named && c.Partition && !slices.Contains(bootLabels, c.Label):
		case mode == schema.ReclaimMaintenance && installdisk.IsSystemData(c.Label):
		case mode == schema.ReclaimRemoved && (reset || installdisk.IsSystemData(c.Label)) && c.UsedBy != "":
		default:
			continue
		}
		pin.Erase = append(pin.Erase, c.Signature())
	}
	return pin
}

// ErasesSystemData reports whether a reclaim pins a partition with what Talos keeps in /var.
func ErasesSystemData(r schema.Reclaim) bool {
	return slices.ContainsFunc(r.Disks, func(pin schema.ReclaimDisk) bool {
		return slices.ContainsFunc(pin.Erase, func(signature string) bool {
			label, _ := talos.PartitionOf(signature)
			return installdisk.IsSystemData(label)
		})
	})
}

// Find returns the one disk that a pin identifies.
func Find(pin schema.ReclaimDisk, disks []talos.Disk) (talos.Disk, error) {
	found := slices.DeleteFunc(slices.Clone(disks), func(disk talos.Disk) bool {
		id := identity(disk)
		return id.Serial != pin.Serial || id.WWID != pin.WWID || id.BusPath != pin.BusPath || id.Size != pin.Size
	})
	switch {
	case len(found) == 0:
		return talos.Disk{}, fmt.Errorf("the machine has no disk with %s: %w", pin, ErrChanged)
	case len(found) > 1:
		return talos.Disk{}, diag.Wrap(fmt.Errorf("%s and %s both have %s", found[0].Path, found[1].Path, pin),
			remedy.Do("detach one of them, or give them different serial numbers"))
	case found[0].Layout == nil:
		return talos.Disk{}, diag.Wrap(fmt.Errorf("the content of %s is unknown, because Talos has not probed it", found[0].Path),
			remedy.Do("check that the disk works"))
	}
	return found[0], nil
}

// Remaining returns the pinned contents that the disks still show.
func Remaining(r schema.Reclaim, disks []talos.Disk) (left []Content, err error) {
	for _, pin := range r.Disks {
		disk, err := Find(pin, disks)
		if err != nil {
			return nil, err
		}
		for _, c := range Contents(disk) {
			if slices.Contains(pin.Erase, c.Signature()) {
				left = append(left, c)
			}
		}
	}
	return left, nil
}

// Resolve returns the devices to wipe under their current names, or why none may be wiped. It
// returns none for the mode removed, which resets the machine instead.
func Resolve(r schema.Reclaim, disks []talos.Disk) (devices []talos.DeviceWipe, err error) {
	for _, pin := range r.Disks {
		disk, err := Find(pin, disks)
		if err != nil {
			return nil, err
		}
		resolve := resolveDisk
		if r.Mode == schema.ReclaimRemoved {
			resolve = checkReset
		}
		more, err := resolve(pin, disk)
		if err != nil {
			return nil, err
		}
		devices = append(devices, more...)
	}
	return devices, nil
}

// checkReset requires that a reset erases the partitions that the signer saw, and no others.
func checkReset(pin schema.ReclaimDisk, disk talos.Disk) ([]talos.DeviceWipe, error) {
	if now := Pin(schema.ReclaimRemoved, disk, false).Erase; !slices.Equal(now, pin.Erase) {
		return nil, fmt.Errorf("a reset would now erase %s from %s: %w", cmp.Or(strings.Join(now, ", "), "nothing"), disk.Path, ErrChanged)
	}
	return nil, nil
}

func resolveDisk(pin schema.ReclaimDisk, disk talos.Disk) (devices []talos.DeviceWipe, err error) {
	switch layout := disk.Layout; {
	case disk.ReadOnly || disk.CDROM:
		return nil, diag.Wrap(fmt.Errorf("%s is read-only", disk.Path),
			remedy.Do("choose another disk"))
	case pin.Whole && layout.System:
		return nil, diag.Wrap(fmt.Errorf("%s is the system disk", disk.Path),
			remedy.Do("choose a data disk, or remove the machine to wipe it"))
	case pin.Whole && layout.Whole.UsedBy != "":
		return nil, inUse(layout.Whole)
	}
	for _, c := range Contents(disk) {
		switch pinned := slices.Contains(pin.Erase, c.Signature()); {
		case !pinned && pin.Whole:
			return nil, fmt.Errorf("%s now holds %s: %w", disk.Path, c.Signature(), ErrChanged)
		case !pinned:
		case c.UsedBy != "":
			return nil, inUse(c.BlockDevice)
		case !pin.Whole && (!c.Partition || slices.Contains(bootLabels, c.Label)):
			return nil, fmt.Errorf("%s on %s is needed to boot Talos; omit it", c.Signature(), disk.Path)
		case c.Partition:
			// Wiping only the table would leave the file system for a new partition at the same offset.
			devices = append(devices, talos.DeviceWipe{Name: c.Name, Drop: !pin.Whole})
		}
	}
	if pin.Whole && len(Contents(disk)) > 0 {
		devices = append(devices, talos.DeviceWipe{Name: disk.Layout.Whole.Name})
	}
	return devices, nil
}

func inUse(device talos.BlockDevice) error {
	err := fmt.Errorf("/dev/%s is in use by %s", device.Name, device.UsedBy)
	if strings.HasPrefix(device.UsedBy, "volume ") {
		return diag.Wrap(err, remedy.Edit("delete that volume from the machine's config first"))
	}
	return diag.Wrap(err, remedy.Do("remove that device first: from Talos 1.14 with talosctl wipe vg or md, otherwise from a privileged pod or a live system"))
}

// Names lists devices for messages and for the gate's comparison.
func Names(devices []talos.DeviceWipe) string {
	names := make([]string, len(devices))
	for n, device := range devices {
		names[n] = device.Name
	}
	return cmp.Or(strings.Join(names, ","), "none")
}

// osdFormats are those that a Ceph OSD can have on disk.
var osdFormats = []string{"bluestore", "lvm2-pv", "luks"}

// MayHoldOSD reports whether the wipe requires a Node without Ceph OSDs. Talos knows nothing about
// Ceph, so that applies to every disk of a running machine. In maintenance mode, where the
// Kubernetes API may be down, it applies only to formats that an OSD can have.
func MayHoldOSD(r schema.Reclaim, disks []talos.Disk) bool {
	left, _ := Remaining(r, disks) // Resolve reports the error.
	return r.Mode == schema.ReclaimRunning || r.Mode == schema.ReclaimMaintenance && slices.ContainsFunc(left, func(c Content) bool {
		return slices.Contains(osdFormats, c.Format) && !installdisk.IsSystemData(c.Label)
	})
}

// OSDRefusal returns the refusal for a machine whose Node has OSDs, or diag.None if it has none.
func OSDRefusal(machine string, osds []string) diag.Message {
	if len(osds) == 0 {
		return diag.None
	}
	return diag.Newf("%s has Ceph OSDs (%s), which may use the disk", machine, strings.Join(osds, ", ")).
		With(remedy.Do("remove them with Rook first"))
}

// Named reports whether a pin erases more than Pin would without naming the disk.
func Named(pin schema.ReclaimDisk, mode string, disk talos.Disk) bool {
	unnamed := Pin(mode, disk, false).Erase
	return pin.Whole || mode == schema.ReclaimMaintenance && slices.ContainsFunc(Contents(disk), func(c Content) bool {
		return slices.Contains(pin.Erase, c.Signature()) && !slices.Contains(unnamed, c.Signature())
	})
}
