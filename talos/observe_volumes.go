package talos

import (
	"cmp"
	"context"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
)

// Volume is a user, raw, swap, existing or external volume of the active config. Talos's ready flag
// ignores these.
type Volume struct {
	// ID is Talos's, such as u-data.
	ID    string
	Ready bool
	// Mounted is never set for a raw or swap volume. Talos mounts a volume only after it is ready, which can fail.
	Mounted bool
	// Phase and Message are empty if Talos has no status for the volume.
	Phase, Message string
	// Disk and Size are empty until Talos has located the volume, and for a directory.
	Disk string
	Size uint64
}

// DeclaredVolumes returns the volumes of a config, none of them ready.
func DeclaredVolumes(c config.Provider) (volumes []Volume) {
	if c == nil {
		return nil
	}
	volumes = appendVolumes(volumes, constants.UserVolumePrefix, c.UserVolumeConfigs())
	volumes = appendVolumes(volumes, constants.RawVolumePrefix, c.RawVolumeConfigs())
	volumes = appendVolumes(volumes, constants.SwapVolumePrefix, c.SwapVolumeConfigs())
	volumes = appendVolumes(volumes, constants.ExistingVolumePrefix, c.ExistingVolumeConfigs())
	return appendVolumes(volumes, constants.ExternalVolumePrefix, c.ExternalVolumeConfigs())
}

func appendVolumes[D interface{ Name() string }](volumes []Volume, prefix string, documents []D) []Volume {
	for _, document := range documents {
		volumes = append(volumes, Volume{ID: prefix + document.Name()})
	}
	return volumes
}

// volumes reads the status of the declared volumes. If the read fails, they remain not ready.
func (l *look) volumes(ctx context.Context) {
	active := l.observation.Active
	if l.observation.Volumes = DeclaredVolumes(active); l.observation.Volumes == nil {
		return
	}
	l.read(ctx, "reading its volumes", l.client.limits.read, func(ctx context.Context) (func(*Observation), error) {
		mounted, err := l.session.mountedVolumes(ctx)
		if err != nil {
			return nil, err
		}
		volumes := DeclaredVolumes(active)
		for n := range volumes {
			v := &volumes[n]
			v.Mounted = mounted[v.ID]
			status, err := l.session.volume(ctx, v.ID)
			if err != nil {
				return nil, err
			}
			if status != nil {
				v.Ready, v.Phase, v.Message = status.Phase == block.VolumePhaseReady, status.Phase.String(), sane(l.session.scrubber, status.ErrorMessage)
				v.Disk, v.Size = l.session.fact(cmp.Or(status.ParentLocation, status.Location)), status.Size
			}
		}
		return func(o *Observation) { o.Volumes = volumes }, nil
	})
}
