package model

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"

	"ichor.maesh.dev/talos"
)

// DataDisk is a disk besides the system disk. Its name depends on its position in Machine.DataDisks.
type DataDisk struct {
	Serial string
	// Table is the UUID of its partition table, or "" if it has none.
	Table string
	// Partitions need no names.
	Partitions []talos.BlockDevice
}

// UsedDisk returns a disk with one partition.
func UsedDisk(serial, label, format string) DataDisk {
	return DataDisk{serial, "table-" + serial, []talos.BlockDevice{{Label: label, Format: format, UUID: "part-" + serial, Size: 50 << 30}}}
}

// LeaveInstallation puts an earlier Talos with its data and a user volume on the system disk.
func (m *Machine) LeaveInstallation() {
	m.Preinstalled = true
	m.Leftovers = []talos.BlockDevice{{Label: "EPHEMERAL", Format: "xfs", UUID: "old-var", Size: 40 << 30}, {Label: "u-old", Format: "xfs", UUID: "old-user", Size: 10 << 30}}
}

// LoseConfig starts the machine without its stored config. Its other partitions stay as they are.
func (m *Machine) LoseConfig() {
	m.PowerOff()
	m.LostConfig = m.Persistent
	m.ConfigLostAt = m.now()
	m.Persistent = nil
	m.Preinstalled = true
	m.Leftovers = append(slices.Clip(m.Leftovers), talos.BlockDevice{Label: "EPHEMERAL", Format: "xfs", UUID: ownData, Size: 1 << 30})
	m.PowerOn()
}

// ownData is the UUID of the EPHEMERAL partition that has the machine's etcd data and volumes.
const ownData = "part-ephemeral"

// HasOwnData reports whether a machine that has lost its config still has its data.
func (m *Machine) HasOwnData() bool { return slices.ContainsFunc(m.Leftovers, isOwnData) }

func isOwnData(p talos.BlockDevice) bool { return p.UUID == ownData && p.Format != "" }

// disks returns the disks with their layouts. The first is the system disk.
func (m *Machine) disks() []talos.Disk {
	system := DataDisk{Serial: m.Name + "-0"}
	own := func(label, format, usedBy string) {
		system.Partitions = append(system.Partitions, talos.BlockDevice{Label: label, Format: format, UUID: "part-" + strings.ToLower(label), Size: 1 << 30, UsedBy: usedBy})
	}
	if m.Preinstalled || m.Configured() {
		system.Table = "table-" + system.Serial
		own("EFI", "vfat", "")
		own("META", "talosmeta", "volume META") // Also in maintenance mode.
	}
	if m.Configured() {
		own("STATE", "xfs", "volume STATE")
		own("EPHEMERAL", "xfs", "volume EPHEMERAL")
	}
	system.Partitions = append(system.Partitions, m.Leftovers...)
	disks := []talos.Disk{m.disk("sda", system)}
	disks[0].Layout.System = system.Table != ""
	for n, d := range m.DataDisks {
		disks = append(disks, m.disk("sd"+string(rune('b'+n)), d))
	}
	return disks
}

func (m *Machine) disk(name string, d DataDisk) talos.Disk {
	layout := &talos.Layout{Whole: talos.BlockDevice{Name: name, Size: 100 << 30, UUID: d.Table}}
	disk := talos.Disk{Path: "/dev/" + name, Size: layout.Whole.Size, Serial: d.Serial, Transport: "sata", Layout: layout}
	if d.Table != "" {
		layout.Whole.Format, disk.Contents = "gpt", []string{"gpt"}
	}
	for n, p := range d.Partitions {
		p.Name = fmt.Sprint(name, n+1)
		if m.Active != nil && slices.ContainsFunc(m.Active.volumes, func(v talos.Volume) bool { return v.ID == p.Label }) {
			p.UsedBy = "volume " + p.Label // Talos finds a user volume by its label.
		}
		layout.Partitions, layout.Whole.UsedBy = append(layout.Partitions, p), cmp.Or(layout.Whole.UsedBy, p.UsedBy)
		disk.Contents = append(disk.Contents, strings.TrimSpace("partition "+p.Label+" "+p.Format))
	}
	return disk
}

// withoutLayouts limits an observation to what the Talos client reads without Target.Layouts.
func withoutLayouts(o talos.Observation) talos.Observation {
	if o.Mode != talos.ModeMaintenance {
		o.Disks = nil
	}
	for n := range o.Disks {
		o.Disks[n].Layout = nil
	}
	return o
}

func (s *Session) Disks(ctx context.Context) ([]talos.Disk, error) {
	return read(ctx, s, "Disks", (*Machine).disks)
}

// WipeDevices checks all devices before it wipes the first. Like Talos, it knows nothing of Ceph.
func (s *Session) WipeDevices(ctx context.Context, devices []talos.DeviceWipe) error {
	return s.change(ctx, Call{Method: "BlockDeviceWipe", Action: "wipe-disks", Note: fmt.Sprint(devices)}, func(m *Machine) (func(), error) {
		var effects []func()
		for _, request := range devices {
			at, device, found := m.findDevice(request.Name)
			if !found {
				return nil, failure(codes.FailedPrecondition, fmt.Sprintf("blockdevice %q not found", request.Name))
			}
			if device.UsedBy != "" {
				return nil, refusal(fmt.Sprintf("blockdevice %q is in use by %s", request.Name, device.UsedBy))
			}
			effects = append(effects, func() { m.wipeDevice(at, device, request.Drop) })
		}
		return func() {
			for _, effect := range effects {
				effect()
			}
		}, nil
	})
}

// findDevice returns a device and the position of its disk.
func (m *Machine) findDevice(name string) (at int, device talos.BlockDevice, found bool) {
	for at, disk := range m.disks() {
		for _, device := range append(disk.Layout.Partitions, disk.Layout.Whole) {
			if device.Name == name {
				return at, device, true
			}
		}
	}
	return 0, device, false
}

// wipeDevice replaces slices instead of changing them, because stale views share them.
func (m *Machine) wipeDevice(at int, device talos.BlockDevice, drop bool) {
	wiped := func(partitions []talos.BlockDevice) (left []talos.BlockDevice) {
		for _, p := range partitions {
			if p.UUID == device.UUID && drop {
				continue
			} else if p.UUID == device.UUID {
				p.Format = ""
			}
			left = append(left, p)
		}
		return left
	}
	if at == 0 {
		m.Leftovers = wiped(m.Leftovers)
		if isOwnData(device) {
			m.WipeEtcd()
			m.Cluster.Storage.wipe(m.Name)
		}
		return
	}
	m.DataDisks = slices.Clone(m.DataDisks)
	if d := &m.DataDisks[at-1]; d.Table == device.UUID {
		d.Table, d.Partitions = "", nil
	} else {
		d.Partitions = wiped(d.Partitions)
	}
}
