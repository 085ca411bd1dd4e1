package machined

import (
	"context"
	"path"
	"slices"

	"github.com/google/uuid"
	storageapi "github.com/siderolabs/talos/pkg/machinery/api/storage"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"ichor.maesh.dev/test/talossim/apid"
)

// firstUserPartition is the index after Talos's own partitions.
const firstUserPartition = 11

// table is what a disk holds apart from Talos's own partitions. It outlives a reset.
type table struct {
	// UUID is empty if the disk has no partition table.
	UUID    string       `json:"uuid,omitempty"`
	Entries []tableEntry `json:"entries,omitempty"`
}

type tableEntry struct {
	Partition
	Index int    `json:"index"`
	UUID  string `json:"uuid"`
}

// stableUUID identifies something that the simulator has not stored.
func (m *Machine) stableUUID(what string) string {
	return uuid.NewSHA1(uuid.NameSpaceOID, []byte(m.cfg.UUID+what)).String()
}

// tableIn returns a disk's table: the stored one, or else what the disk was delivered with.
func (m *Machine) tableIn(state diskState, d Disk) table {
	t, stored := state.Tables[d.DevPath]
	if !stored && !slices.Contains(state.Wiped, d.DevPath) {
		for i, p := range d.Partitions {
			t.Entries = append(t.Entries, tableEntry{p, i + 1, m.stableUUID(partitionPath(d.DevPath, i+1))})
		}
	}
	if t.UUID == "" && (len(t.Entries) > 0 || d.DevPath == state.SystemDisk) {
		t.UUID = m.stableUUID(d.DevPath)
	}
	return t
}

func (m *Machine) table(d Disk) table { return m.tableIn(m.cfg.Store.disks(), d) }

func (m *Machine) changeTable(d Disk, change func(*table)) error {
	return m.cfg.Store.changeDisks(func(state *diskState) {
		t := m.tableIn(*state, d)
		change(&t)
		if state.Tables == nil {
			state.Tables = map[string]table{}
		}
		state.Tables[d.DevPath] = t
	})
}

// partitions returns all partitions of a disk. Those of Talos that a wipe removed are gone.
func (m *Machine) partitions(d Disk) (entries []tableEntry) {
	add := func(index int, p Partition) {
		entries = append(entries, tableEntry{p, index, m.stableUUID(d.DevPath + p.Label)})
	}
	if d.DevPath == m.cfg.Store.systemDisk() {
		add(1, Partition{Label: "EFI", Filesystem: "vfat", Size: 2 << 30})
		for _, p := range systemPartitions() {
			format := "xfs"
			if p.label == metaLabel {
				format = "talosmeta"
			}
			if m.cfg.Store.Has(p.label) {
				add(p.index, Partition{Label: p.label, Filesystem: format, Size: m.sizeOf(p)})
			}
		}
	}
	return append(entries, m.table(d).Entries...)
}

// publishDiscovered shows what is on each disk, and the LVM volumes that Talos has activated.
func (m *Machine) publishDiscovered() {
	m.volumes.discovering.Lock()
	defer m.volumes.discovering.Unlock()
	shown := map[string]bool{}
	discovered := func(kind, dev string, size uint64) *block.DiscoveredVolume {
		r := block.NewDiscoveredVolume(block.NamespaceName, path.Base(dev))
		spec := r.TypedSpec()
		spec.Type, spec.DevPath, spec.DevicePath = kind, dev, "/devices/virtual/block/"+path.Base(dev)
		spec.SetSize(size)
		shown[path.Base(dev)] = true
		return r
	}
	mapper := block.NewDevice(block.NamespaceName, mapperDevice)
	for _, d := range m.cfg.Disks {
		whole := discovered("disk", d.DevPath, d.Size)
		if id := m.table(d).UUID; id != "" {
			whole.TypedSpec().Name, whole.TypedSpec().UUID = "gpt", id
		}
		m.put(whole)
		for _, p := range m.partitions(d) {
			r := discovered("partition", partitionPath(d.DevPath, p.Index), p.Size)
			spec := r.TypedSpec()
			spec.Parent, spec.ParentDevPath = path.Base(d.DevPath), d.DevPath
			spec.Name, spec.PartitionLabel, spec.PartitionIndex, spec.PartitionUUID = p.Filesystem, p.Label, uint(p.Index), p.UUID
			m.put(r)
			if p.Filesystem == lvmFormat {
				mapper.TypedSpec().Secondaries = append(mapper.TypedSpec().Secondaries, r.Metadata().ID())
			}
		}
	}
	if mapper.TypedSpec().Type = "disk"; mapper.TypedSpec().Secondaries != nil {
		m.put(mapper)
	}
	all, _ := m.st.List(m.ctx, block.NewDiscoveredVolume(block.NamespaceName, "").Metadata()) // It fails only at the end of a boot.
	for _, r := range all.Items {
		if !shown[r.Metadata().ID()] {
			m.drop(block.NewDiscoveredVolume(block.NamespaceName, r.Metadata().ID()))
		}
	}
}

// A partition in lvmFormat is always held by mapperDevice.
const (
	lvmFormat    = "lvm2-pv"
	mapperDevice = "dm-0"
)

// blockDevice is a disk or, if Index is set, one of its partitions.
type blockDevice struct {
	disk Disk
	tableEntry
}

func (m *Machine) blockDevice(name string) (blockDevice, bool) {
	for _, d := range m.cfg.Disks {
		if path.Base(d.DevPath) == name {
			return blockDevice{disk: d}, true
		}
		for _, p := range m.partitions(d) {
			if path.Base(partitionPath(d.DevPath, p.Index)) == name {
				return blockDevice{d, p}, true
			}
		}
	}
	return blockDevice{}, false
}

// BlockDeviceWipe checks all devices before it wipes the first (internal/app/storaged/server.go).
// The role table lets readers through for maintenance mode only.
func (s *storageAPI) BlockDeviceWipe(ctx context.Context, in *storageapi.BlockDeviceWipeRequest) (*storageapi.BlockDeviceWipeResponse, error) {
	m, done := s.m, &storageapi.BlockDeviceWipeResponse{Messages: []*storageapi.BlockDeviceWipe{{}}}
	if m.conf.configured() && !apid.IsAdmin(ctx) {
		return nil, apid.NotAuthorized()
	}
	var devices []blockDevice
	for _, request := range in.GetDevices() {
		device, err := m.checkWipe(ctx, request)
		if err != nil {
			return nil, err
		}
		devices = append(devices, device)
	}
	if m.cfg.Faults.dropped(ctx) {
		return done, nil
	}
	defer func() {
		m.volumes.publish()
		m.publishUserVolumes(m.conf.current()) // A volume that lacked room takes the empty disk at once.
	}()
	for n, request := range in.GetDevices() {
		if err := m.wipeDevice(devices[n], request); err != nil {
			return nil, err
		}
	}
	return done, nil
}

func (m *Machine) checkWipe(ctx context.Context, request *storageapi.BlockDeviceWipeDescriptor) (blockDevice, error) {
	name := request.GetDevice()
	device, found := m.blockDevice(name)
	held := slices.ContainsFunc(m.partitions(device.disk), func(p tableEntry) bool {
		return p.Filesystem == lvmFormat && (device.Index == 0 || device.Index == p.Index)
	})
	switch {
	case !found:
		return device, status.Errorf(codes.NotFound, "blockdevice %q not found", name)
	case device.disk.Readonly:
		return device, status.Errorf(codes.FailedPrecondition, "blockdevice %q is read-only", name)
	case held && !request.GetSkipSecondaryCheck():
		return device, status.Errorf(codes.FailedPrecondition, "blockdevice %q is in use by disk %q", name, mapperDevice)
	case request.GetSkipVolumeCheck():
		return device, nil
	}
	volumes, err := m.st.List(ctx, block.NewVolumeStatus(block.NamespaceName, "").Metadata())
	for _, r := range volumes.Items {
		if v, ok := r.(*block.VolumeStatus); ok && (v.TypedSpec().Location == "/dev/"+name || v.TypedSpec().ParentLocation == "/dev/"+name) {
			return device, status.Errorf(codes.FailedPrecondition, "blockdevice %q is in use by volume %q", name, r.Metadata().ID())
		}
	}
	return device, err
}

func (m *Machine) wipeDevice(device blockDevice, request *storageapi.BlockDeviceWipeDescriptor) error {
	if _, ok := storageapi.BlockDeviceWipeDescriptor_Method_name[int32(request.GetMethod())]; !ok {
		return status.Errorf(codes.InvalidArgument, "unsupported wipe method %s", request.GetMethod())
	}
	system := device.disk.DevPath == m.cfg.Store.systemDisk()
	switch {
	case system && device.Index == 0:
		return m.cfg.Store.Wipe()
	case system && device.Index < firstUserPartition:
		return m.cfg.Store.Wipe(device.Label)
	}
	return m.changeTable(device.disk, func(t *table) {
		n := slices.IndexFunc(t.Entries, func(e tableEntry) bool { return e.Index == device.Index })
		switch {
		case device.Index == 0:
			*t = table{}
		case n < 0: // An earlier device of the request included it.
		case request.GetDropPartition():
			t.Entries = slices.Delete(t.Entries, n, n+1)
		default:
			t.Entries[n].Filesystem = ""
		}
	})
}

// locateVolume returns the partition with a volume's label. It may be another cluster's.
func (m *Machine) locateVolume(label string) (blockDevice, bool) {
	for _, d := range m.cfg.Disks {
		for _, p := range m.table(d).Entries {
			if p.Label == label {
				return blockDevice{d, p}, true
			}
		}
	}
	return blockDevice{}, false
}

// addPartition creates the partition of a volume, and a partition table if the disk has none.
func (m *Machine) addPartition(d Disk, p Partition) (blockDevice, error) {
	entry := tableEntry{Partition: p, Index: 1, UUID: uuid.NewString()}
	if d.DevPath == m.cfg.Store.systemDisk() {
		entry.Index = firstUserPartition
	}
	err := m.changeTable(d, func(t *table) {
		for _, other := range t.Entries {
			entry.Index = max(entry.Index, other.Index+1)
		}
		if t.Entries = append(t.Entries, entry); t.UUID == "" {
			t.UUID = uuid.NewString()
		}
	})
	return blockDevice{d, entry}, err
}

// freeSpace returns the bytes of a disk that no partition takes.
func (m *Machine) freeSpace(d Disk) uint64 {
	var used uint64
	for _, p := range m.partitions(d) {
		used += p.Size
	}
	return d.Size - min(used, d.Size)
}
