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

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installdisk"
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

// isDataPartition reports whether the content is a partition that Talos can boot without.
func (c Content) isDataPartition() bool { return c.Partition && !slices.Contains(bootLabels, c.Label) }

// Contents returns a disk's partitions, followed by its own signature if it has one.
func Contents(disk talos.Disk) (contents []Content) {
	if disk.Layout == nil {
		return nil
	}
	contents = xslices.Map(disk.Layout.Partitions, func(p talos.BlockDevice) Content { return Content{p, true} })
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
	pin.Whole = named && !keepsBootPartitions(mode, disk)
	for _, c := range Contents(disk) {
		erasedByName := named && c.isDataPartition()
		if pin.Whole || erasedByName || erasedByDefault(mode, c) {
			pin.Erase = append(pin.Erase, c.Signature())
		}
	}
	return pin
}

// keepsBootPartitions reports whether a named disk loses only its data partitions. In maintenance
// mode, Talos refuses to wipe its own disk as a whole.
func keepsBootPartitions(mode string, disk talos.Disk) bool {
	isSystemDisk := disk.Layout != nil && disk.Layout.System
	return mode == schema.ReclaimMaintenance && isSystemDisk
}

// erasedByDefault reports whether a reclaim erases a content although its disk is not named.
func erasedByDefault(mode string, c Content) bool {
	switch mode {
	case schema.ReclaimMaintenance:
		return installdisk.IsSystemData(c.Label)
	case schema.ReclaimRemoved:
		// A reset erases the config and the system data, but only those that the machine uses.
		holdsConfig := c.Label == constants.StatePartitionLabel
		return c.UsedBy != "" && (holdsConfig || installdisk.IsSystemData(c.Label))
	}
	return false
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

// identifies reports whether a disk has the identifiers and the size of a pin.
func identifies(pin schema.ReclaimDisk, disk talos.Disk) bool {
	id := identity(disk)
	sameIdentifiers := id.Serial == pin.Serial && id.WWID == pin.WWID && id.BusPath == pin.BusPath
	return sameIdentifiers && id.Size == pin.Size
}

// Find returns the one disk that a pin identifies.
func Find(pin schema.ReclaimDisk, disks []talos.Disk) (talos.Disk, error) {
	found := xslices.Filter(disks, func(disk talos.Disk) bool { return identifies(pin, disk) })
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
		left = append(left, pinnedContents(pin, disk)...)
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
		if r.Mode == schema.ReclaimRemoved {
			if err := checkReset(pin, disk); err != nil {
				return nil, err
			}
			continue
		}
		if err := checkWipe(pin, disk); err != nil {
			return nil, err
		}
		devices = append(devices, devicesToWipe(pin, disk)...)
	}
	return devices, nil
}

// checkReset requires that a reset erases the partitions that the signer saw, and no others.
func checkReset(pin schema.ReclaimDisk, disk talos.Disk) error {
	if now := Pin(schema.ReclaimRemoved, disk, false).Erase; !slices.Equal(now, pin.Erase) {
		return fmt.Errorf("a reset would now erase %s from %s: %w", cmp.Or(strings.Join(now, ", "), "nothing"), disk.Path, ErrChanged)
	}
	return nil
}

// checkWipe returns why the pinned contents of a disk must not be wiped, or nil.
func checkWipe(pin schema.ReclaimDisk, disk talos.Disk) error {
	if disk.ReadOnly || disk.CDROM {
		return diag.Wrap(fmt.Errorf("%s is read-only", disk.Path), remedy.Do("choose another disk"))
	}
	if pin.Whole {
		return checkWholeDisk(pin, disk)
	}
	for _, c := range pinnedContents(pin, disk) {
		if c.UsedBy != "" {
			return inUse(c.BlockDevice)
		}
		if !c.isDataPartition() {
			return fmt.Errorf("%s on %s is needed to boot Talos; omit it", c.Signature(), disk.Path)
		}
	}
	return nil
}

// checkWholeDisk requires that nothing uses a disk, and that the signer saw all of its contents.
func checkWholeDisk(pin schema.ReclaimDisk, disk talos.Disk) error {
	if disk.Layout.System {
		return diag.Wrap(fmt.Errorf("%s is the system disk", disk.Path), remedy.Do("choose a data disk, or remove the machine to wipe it"))
	}
	if disk.Layout.Whole.UsedBy != "" {
		return inUse(disk.Layout.Whole)
	}
	for _, c := range Contents(disk) {
		if !slices.Contains(pin.Erase, c.Signature()) {
			return fmt.Errorf("%s now holds %s: %w", disk.Path, c.Signature(), ErrChanged)
		}
		if c.UsedBy != "" {
			return inUse(c.BlockDevice)
		}
	}
	return nil
}

// devicesToWipe returns the pinned partitions of a disk that checkWipe has passed, and then the disk if it is pinned whole.
func devicesToWipe(pin schema.ReclaimDisk, disk talos.Disk) (devices []talos.DeviceWipe) {
	contents := pinnedContents(pin, disk)
	for _, c := range contents {
		// Wiping only the table would leave the file system for a new partition at the same offset.
		if c.Partition {
			devices = append(devices, talos.DeviceWipe{Name: c.Name, Drop: !pin.Whole})
		}
	}
	if pin.Whole && len(contents) > 0 {
		devices = append(devices, talos.DeviceWipe{Name: disk.Layout.Whole.Name})
	}
	return devices
}

// pinnedContents returns the contents of a disk that a pin erases.
func pinnedContents(pin schema.ReclaimDisk, disk talos.Disk) []Content {
	return xslices.Filter(Contents(disk), func(c Content) bool { return slices.Contains(pin.Erase, c.Signature()) })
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
	names := xslices.Map(devices, func(device talos.DeviceWipe) string { return device.Name })
	return cmp.Or(strings.Join(names, ","), "none")
}

// osdFormats are those that a Ceph OSD can have on disk.
var osdFormats = []string{"bluestore", "lvm2-pv", "luks"}

// MayHoldOSD reports whether the wipe requires a Node without Ceph OSDs. Talos knows nothing about
// Ceph, so that applies to every disk of a running machine. In maintenance mode, where the
// Kubernetes API may be down, it applies only to formats that an OSD can have.
func MayHoldOSD(r schema.Reclaim, disks []talos.Disk) bool {
	switch r.Mode {
	case schema.ReclaimRunning:
		return true
	case schema.ReclaimMaintenance:
		left, _ := Remaining(r, disks) // Resolve reports the error.
		return slices.ContainsFunc(left, func(c Content) bool {
			return slices.Contains(osdFormats, c.Format) && !installdisk.IsSystemData(c.Label)
		})
	}
	return false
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
	if pin.Whole {
		return true
	}
	if mode != schema.ReclaimMaintenance {
		return false
	}
	unnamed := Pin(mode, disk, false).Erase
	return slices.ContainsFunc(pinnedContents(pin, disk), func(c Content) bool { return !slices.Contains(unnamed, c.Signature()) })
}
