package machined

import (
	"cmp"
	"path"
	"regexp"

	blockapi "github.com/siderolabs/talos/pkg/machinery/api/resource/definitions/block"
	"github.com/siderolabs/talos/pkg/machinery/cel/celenv"
	"github.com/siderolabs/talos/pkg/machinery/config"
	configapi "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
)

var declaredVolume = regexp.MustCompile(`^[urse]-`)

// publishUserVolumes shows the user, raw, swap and existing volumes of a config. As in Talos, a
// failed volume does not affect the machine's ready flag, and a deleted one keeps its partition.
func (m *Machine) publishUserVolumes(now config.Provider) {
	if now == nil {
		return
	}
	m.volumes.provisioning.Lock()
	defer m.volumes.provisioning.Unlock()
	wanted := map[string]bool{}
	publish := func(id string, spec block.VolumeStatusSpec) {
		r := block.NewVolumeStatus(block.NamespaceName, id)
		*r.TypedSpec(), wanted[id] = spec, true
		m.put(r)
		mounts := id[0] == 'u' || id[0] == 'e'
		m.volumes.publishMount(id, path.Join(constants.UserVolumeMountPoint, id[2:]), &spec, mounts && spec.Phase == block.VolumePhaseReady)
	}
	provision := func(id, format string, request configapi.VolumeProvisioningConfig) {
		publish(id, m.provisionVolume(Partition{Label: id, Filesystem: format, Size: cmp.Or(request.MinSize().ValueOrZero(), 100<<20)}, request))
	}
	for _, v := range now.UserVolumeConfigs() {
		provision(constants.UserVolumePrefix+v.Name(), "xfs", v.Provisioning())
	}
	for _, v := range now.RawVolumeConfigs() {
		provision(constants.RawVolumePrefix+v.Name(), "", v.Provisioning())
	}
	for _, v := range now.SwapVolumeConfigs() {
		provision(constants.SwapVolumePrefix+v.Name(), "swap", v.Provisioning())
	}
	for _, v := range now.ExistingVolumeConfigs() {
		publish(constants.ExistingVolumePrefix+v.Name(), m.existingVolume(v))
	}
	all, _ := m.st.List(m.ctx, block.NewVolumeStatus(block.NamespaceName, "").Metadata()) // It fails only at the end of a boot.
	for _, r := range all.Items {
		if id := r.Metadata().ID(); declaredVolume.MatchString(id) && !wanted[id] {
			m.drop(block.NewVolumeStatus(block.NamespaceName, id))
			m.drop(block.NewMountStatus(block.NamespaceName, id))
		}
	}
	m.publishDiscovered()
}

func readyOn(device blockDevice) block.VolumeStatusSpec {
	status := block.VolumeStatusSpec{Phase: block.VolumePhaseReady, Location: partitionPath(device.disk.DevPath, device.Index), ParentLocation: device.disk.DevPath}
	status.SetSize(device.Size)
	return status
}

// provisionVolume finds a volume by its label, or else creates it on the first matching disk with
// room (controllers/block/internal/volumes/locate.go).
func (m *Machine) provisionVolume(p Partition, request configapi.VolumeProvisioningConfig) block.VolumeStatusSpec {
	selector, onDisk := request.DiskSelector().Get()
	if !onDisk {
		return block.VolumeStatusSpec{Phase: block.VolumePhaseReady, Type: block.VolumeTypeDirectory}
	}
	if !m.cfg.Store.Installed() || !m.cfg.Store.Has(ephemeralLabel) {
		return block.VolumeStatusSpec{Phase: block.VolumePhaseWaiting}
	}
	if device, found := m.locateVolume(p.Label); found {
		return readyOn(device)
	}
	failure := "no disks matched selector for volume"
	for _, d := range m.cfg.Disks {
		disk := &blockapi.DiskSpec{DevPath: d.DevPath, Model: d.Model, Serial: d.Serial, Transport: d.Transport, Size: d.Size}
		matches, err := selector.EvalBool(celenv.DiskLocator(), map[string]any{"disk": disk, "system_disk": d.DevPath == m.cfg.Store.systemDisk()})
		if err != nil || !matches || d.Readonly {
			continue
		}
		if failure = "no disks matched for volume: not enough space"; p.Size > m.freeSpace(d) {
			continue
		}
		p.Size = min(m.freeSpace(d), cmp.Or(request.MaxSize().ValueOrZero(), d.Size))
		device, err := m.addPartition(d, p)
		if err == nil {
			return readyOn(device)
		}
		failure = err.Error()
	}
	return block.VolumeStatusSpec{Phase: block.VolumePhaseFailed, PreFailPhase: block.VolumePhaseWaiting, ErrorMessage: failure}
}

func (m *Machine) existingVolume(v configapi.ExistingVolumeConfig) block.VolumeStatusSpec {
	for _, d := range m.cfg.Disks {
		for _, p := range m.table(d).Entries {
			volume := &blockapi.DiscoveredVolumeSpec{Name: p.Filesystem, PartitionLabel: p.Label, Size: p.Size}
			facts := map[string]any{"volume": volume, "disk": &blockapi.DiskSpec{DevPath: d.DevPath, Model: d.Model, Serial: d.Serial}}
			if matches, _ := v.VolumeDiscovery().VolumeSelector().EvalBool(celenv.VolumeLocator(), facts); matches { // an error is no match
				return readyOn(blockDevice{d, p})
			}
		}
	}
	return block.VolumeStatusSpec{Phase: block.VolumePhaseMissing}
}

// newEphemeralSize returns the size of a new EPHEMERAL partition. As in Talos, it takes the rest
// of the system disk unless the config limits it.
func (m *Machine) newEphemeralSize(c config.Provider) (size uint64) {
	for _, d := range m.cfg.Disks {
		if d.DevPath == m.cfg.Store.systemDisk() {
			size = m.freeSpace(d)
		}
	}
	if c == nil {
		return size
	}
	volume, _ := c.Volumes().ByName(ephemeralLabel)
	return min(size, cmp.Or(volume.Provisioning().MaxSize().ValueOrZero(), size))
}

func (m *Machine) sizeOf(p systemPartition) uint64 {
	if p.label == ephemeralLabel {
		return cmp.Or(m.cfg.Store.disks().EphemeralSize, p.size)
	}
	return p.size
}
