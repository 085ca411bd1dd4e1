package machined

import (
	"cmp"

	blockapi "github.com/siderolabs/talos/pkg/machinery/api/resource/definitions/block"
	"github.com/siderolabs/talos/pkg/machinery/cel/celenv"
	"github.com/siderolabs/talos/pkg/machinery/config"
	configapi "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
)

// systemSpace is what Talos's own partitions take of the system disk.
const systemSpace = 13 << 30

// publishUserVolumes shows the user, raw, swap and existing volumes of a config. Each takes the
// first matching disk with room (controllers/block/internal/volumes/locate.go). As in Talos, a
// failed volume does not affect the machine's ready flag.
func (m *Machine) publishUserVolumes(old, now config.Provider) {
	wanted := m.userVolumes(now)
	for id := range m.userVolumes(old) {
		if wanted[id] == nil {
			m.drop(block.NewVolumeStatus(block.NamespaceName, id))
		}
	}
	for _, status := range wanted {
		m.put(status)
	}
}

func (m *Machine) userVolumes(p config.Provider) map[string]*block.VolumeStatus {
	if p == nil {
		return nil
	}
	statuses, used := map[string]*block.VolumeStatus{}, map[string]uint64{m.cfg.Store.systemDisk(): systemSpace}
	add := func(id string, phase block.VolumePhase) *block.VolumeStatusSpec {
		statuses[id] = block.NewVolumeStatus(block.NamespaceName, id)
		statuses[id].TypedSpec().Phase = phase
		return statuses[id].TypedSpec()
	}
	provision := func(id string, request configapi.VolumeProvisioningConfig) {
		status := add(id, block.VolumePhaseReady)
		selector, onDisk := request.DiskSelector().Get()
		if !onDisk {
			status.Type = block.VolumeTypeDirectory
			return
		}
		size, failure := cmp.Or(request.MinSize().ValueOrZero(), 100<<20), "no disks matched selector for volume"
		for _, d := range m.cfg.Disks {
			disk := &blockapi.DiskSpec{DevPath: d.DevPath, Model: d.Model, Serial: d.Serial, Transport: d.Transport, Size: d.Size}
			matches, err := selector.EvalBool(celenv.DiskLocator(), map[string]any{"disk": disk, "system_disk": d.DevPath == m.cfg.Store.systemDisk()})
			if err != nil || !matches || d.Readonly {
				continue
			}
			if failure = "no disks matched for volume: not enough space"; used[d.DevPath]+size <= d.Size {
				used[d.DevPath] += size
				status.ParentLocation = d.DevPath
				status.SetSize(size)
				return
			}
		}
		status.Phase, status.PreFailPhase, status.ErrorMessage = block.VolumePhaseFailed, block.VolumePhaseWaiting, failure
	}
	for _, v := range p.UserVolumeConfigs() {
		provision(constants.UserVolumePrefix+v.Name(), v.Provisioning())
	}
	for _, v := range p.RawVolumeConfigs() {
		provision(constants.RawVolumePrefix+v.Name(), v.Provisioning())
	}
	for _, v := range p.SwapVolumeConfigs() {
		provision(constants.SwapVolumePrefix+v.Name(), v.Provisioning())
	}
	for _, v := range p.ExistingVolumeConfigs() {
		status := add(constants.ExistingVolumePrefix+v.Name(), block.VolumePhaseMissing)
		for _, d := range m.cfg.Disks {
			for _, partition := range d.Partitions {
				volume := &blockapi.DiscoveredVolumeSpec{Name: partition.Filesystem, PartitionLabel: partition.Label, Size: partition.Size}
				facts := map[string]any{"volume": volume, "disk": &blockapi.DiskSpec{DevPath: d.DevPath, Model: d.Model, Serial: d.Serial}}
				if matches, _ := v.VolumeDiscovery().VolumeSelector().EvalBool(celenv.VolumeLocator(), facts); matches { // an error is no match
					status.Phase, status.ParentLocation = block.VolumePhaseReady, d.DevPath
				}
			}
		}
	}
	return statuses
}
