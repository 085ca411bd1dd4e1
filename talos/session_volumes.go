package talos

import (
	"context"
	"errors"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"

	"ichor.maesh.dev/internal/helper/fact"
)

// volume reads a volume's status. It returns nil if the machine has no such volume.
func (s *Session) volume(ctx context.Context, id string) (*block.VolumeStatusSpec, error) {
	found, err := get[*block.VolumeStatus](ctx, s.state, block.NamespaceName, block.VolumeStatusType, id)
	if errors.Is(err, errMissing) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return found.TypedSpec(), nil
}

// isDedicated reports whether a volume has its own block device, as it may from Talos 1.14 on.
func isDedicated(volume *block.VolumeStatusSpec) bool {
	return volume != nil && (volume.Type == block.VolumeTypePartition || volume.Type == block.VolumeTypeDisk)
}

// dedicatedVolumes lists those of ETCD, CRI, KUBELET and LOG that exist outside EPHEMERAL.
func (s *Session) dedicatedVolumes(ctx context.Context) ([]string, error) {
	var found []string
	for _, id := range config.PromotableSystemVolumeNames {
		volume, err := s.volume(ctx, id)
		if err != nil {
			return nil, err
		}
		if isDedicated(volume) && volume.Location != "" {
			found = append(found, id)
		}
	}
	return found, nil
}

// etcdMounted reports whether etcd's directory shows what is on disk. Talos mounts a dedicated
// ETCD partition after EPHEMERAL; in between, a member appears to have no data.
func (s *Session) etcdMounted(ctx context.Context) (bool, error) {
	if mounted, err := s.mounted(ctx, constants.EphemeralPartitionLabel); err != nil || !mounted {
		return false, err
	}
	volume, err := s.volume(ctx, constants.EtcdDataVolumeID)
	if err != nil || !isDedicated(volume) {
		return err == nil, err
	}
	return s.mounted(ctx, constants.EtcdDataVolumeID)
}

func (s *Session) mounted(ctx context.Context, id string) (bool, error) {
	volume, err := s.volume(ctx, id)
	if volume == nil || volume.Phase != block.VolumePhaseReady {
		return false, err
	}
	mounted, err := s.mountedVolumes(ctx)
	return mounted[id], err
}

func (s *Session) mountedVolumes(ctx context.Context) (map[string]bool, error) {
	mounts, err := list[*block.MountStatus](ctx, s.state, block.NamespaceName, block.MountStatusType)
	mounted := map[string]bool{}
	for _, mount := range mounts {
		if !mount.TypedSpec().Detached {
			mounted[mount.TypedSpec().Spec.VolumeID] = true
		}
	}
	return mounted, err
}

func (s *Session) encrypted(ctx context.Context, id string) (fact.Fact, error) {
	volume, err := s.volume(ctx, id)
	if volume == nil {
		return fact.Unknown, err
	}
	return factOf(volume.EncryptionProvider != block.EncryptionProviderNone, nil), nil
}
