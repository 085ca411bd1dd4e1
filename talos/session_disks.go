package talos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	storageapi "github.com/siderolabs/talos/pkg/machinery/api/storage"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"google.golang.org/grpc/codes"

	"ichor.maesh.dev/talos/connection"
)

// BlockDevice is a disk or a partition, and what Talos has found on it.
type BlockDevice struct {
	// Name is the kernel's, such as sda1. It can change at a boot.
	Name string
	Size uint64
	// Label is a partition's label. Format is the signature, such as gpt or xfs, or "" for none.
	Label, Format string
	// UUID is that of a partition's table entry, or of a disk's table or file system.
	UUID string
	// FormatLabel and FormatUUID are those of the file system, if any.
	FormatLabel, FormatUUID string
	// UsedBy names a volume or a device that is built on this one, or is "".
	UsedBy string
}

// Layout is the content and use of a disk.
type Layout struct {
	// Whole is the disk itself. It is in use if any of its partitions is.
	Whole      BlockDevice
	Partitions []BlockDevice
	// System is set for the disk that holds the installed Talos.
	System bool
}

// DeviceWipe is one device of [Session.WipeDevices].
type DeviceWipe struct {
	Name string
	// Drop also deletes a partition from the partition table.
	Drop bool
}

// Disks returns the machine's disks with their layouts.
func (s *Session) Disks(ctx context.Context) ([]Disk, error) {
	var o Observation
	apply, err := s.readLayouts(ctx)
	if err != nil {
		return nil, s.failed("reading its disks", err)
	}
	apply(&o)
	return o.Disks, nil
}

// readLayouts is readDisks with Disk.Layout.
func (s *Session) readLayouts(ctx context.Context) (func(*Observation), error) {
	disks, discovered, err := s.listDisks(ctx)
	if err != nil {
		return nil, err
	}
	users, err := s.deviceUsers(ctx)
	if err != nil {
		return nil, err
	}
	system, err := get[*block.SystemDisk](ctx, s.state, block.NamespaceName, block.SystemDiskType, block.SystemDiskID)
	if err != nil && !errors.Is(err, errMissing) {
		return nil, err
	}
	return s.observedDisks(disks, discovered, func(id string) *Layout {
		layout := s.layout(id, discovered, users)
		if layout != nil {
			layout.System = system != nil && system.TypedSpec().DiskID == id
		}
		return layout
	}), nil
}

// deviceUsers returns a user of each block device that has one, by device name.
func (s *Session) deviceUsers(ctx context.Context) (map[string]string, error) {
	devices, err := list[*block.Device](ctx, s.state, block.NamespaceName, block.DeviceType)
	if err != nil {
		return nil, err
	}
	volumes, err := list[*block.VolumeStatus](ctx, s.state, block.NamespaceName, block.VolumeStatusType)
	if err != nil {
		return nil, err
	}
	users := map[string]string{}
	for _, holder := range devices {
		for _, name := range holder.TypedSpec().Secondaries {
			users[name] = "device " + s.fact(holder.Metadata().ID()) + " (LVM, RAID or encryption)"
		}
	}
	for _, volume := range volumes {
		spec := volume.TypedSpec()
		for _, location := range []string{spec.Location, spec.MountLocation, spec.ParentLocation} {
			if location != "" {
				users[path.Base(location)] = "volume " + s.fact(volume.Metadata().ID())
			}
		}
	}
	return users, nil
}

// layout returns nil if Talos has not probed the disk, which must not be taken for an empty one.
func (s *Session) layout(id string, discovered []*block.DiscoveredVolume, users map[string]string) *Layout {
	var layout Layout
	for _, volume := range discovered {
		name, spec := volume.Metadata().ID(), volume.TypedSpec()
		device := BlockDevice{Name: s.fact(name), Size: spec.Size, Label: s.fact(spec.PartitionLabel), Format: s.fact(spec.Name),
			UUID: s.fact(cmp.Or(spec.PartitionUUID, spec.UUID)), FormatLabel: s.fact(spec.Label), FormatUUID: s.fact(spec.UUID), UsedBy: users[name]}
		if name == id {
			layout.Whole = device
		} else if spec.Parent == id {
			layout.Partitions = append(layout.Partitions, device)
		}
	}
	if layout.Whole.Name == "" {
		return nil
	}
	slices.SortFunc(layout.Partitions, func(a, b BlockDevice) int {
		return cmp.Or(cmp.Compare(len(a.Name), len(b.Name)), cmp.Compare(a.Name, b.Name))
	})
	for _, partition := range layout.Partitions {
		layout.Whole.UsedBy = cmp.Or(layout.Whole.UsedBy, partition.UsedBy)
	}
	return &layout
}

// WipeDevices erases the signatures of block devices, in order. It also works in maintenance mode.
// Talos wipes none if a volume or another device uses any of them; those checks are never skipped.
func (s *Session) WipeDevices(ctx context.Context, devices []DeviceWipe) error {
	const doing = "wiping disks"
	if len(devices) == 0 {
		return s.failed(doing, fmt.Errorf("no device is named: %w", connection.ErrNotSent))
	}
	request := &storageapi.BlockDeviceWipeRequest{}
	for _, device := range devices {
		request.Devices = append(request.Devices, &storageapi.BlockDeviceWipeDescriptor{
			Device: device.Name, Method: storageapi.BlockDeviceWipeDescriptor_FAST, DropPartition: device.Drop,
		})
	}
	reply, err := storageapi.NewStorageServiceClient(s.channel).BlockDeviceWipe(ctx, request)
	switch _, err = single(reply.GetMessages(), err); {
	case answerStartsWith(err, `blockdevice "`): // The checks that precede the first wipe.
		return s.refused(doing, err, false)
	case answerStartsWith(err, `block device "`):
		// A mounted device has the code of a refusal, but those before it are wiped by then.
		return &CallError{Machine: s.target.Name, Doing: doing, Code: codes.Aborted, Message: nodeText(s.scrubber, err)}
	}
	return s.failed(doing, err)
}
