package machined

import (
	"context"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/types/block"
)

func (p systemPartition) optional() bool {
	return slices.Contains(config.PromotableSystemVolumeNames, p.label)
}

// dedicated reports whether the active config gives ETCD, CRI, KUBELET or LOG a partition.
func (v *volumes) dedicated(label string) bool {
	p := v.m.conf.current()
	if p == nil || !v.m.atLeast("v1.14") {
		return false
	}
	volume, found := p.Volumes().ByName(label)
	return found && block.ProvisioningRequested(volume.Provisioning())
}

// mountDedicated runs after EPHEMERAL is mounted. Until then, the mount points look empty.
func (v *volumes) mountDedicated(ctx context.Context) error {
	for _, label := range config.PromotableSystemVolumeNames {
		if !v.dedicated(label) {
			continue
		}
		if err := v.m.pace.Sleep(ctx, earlyTime); err != nil {
			return err
		}
		if err := v.provision(label); err != nil {
			return err
		}
		v.mu.Lock()
		v.mounted[label] = true
		v.mu.Unlock()
		v.publish()
	}
	return nil
}
