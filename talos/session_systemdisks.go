package talos

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"

	"ichor.maesh.dev/talos/connection"
)

// erasedDisks returns the disks that Talos erases in a reset without partitions: its own, and each
// that holds a system volume.
func (s *Session) erasedDisks(ctx context.Context) ([]string, error) {
	system, err := get[*block.SystemDisk](ctx, s.state, block.NamespaceName, block.SystemDiskType, block.SystemDiskID)
	if err != nil {
		return nil, unlessMissing(err)
	}
	paths := []string{s.fact(system.TypedSpec().DevPath)}
	volumes := append([]string{constants.StatePartitionLabel, constants.EphemeralPartitionLabel}, config.PromotableSystemVolumeNames...)
	for _, id := range volumes {
		volume, err := s.volume(ctx, id)
		if err != nil {
			return nil, err
		}
		if volume == nil {
			continue
		}
		path := s.fact(cmp.Or(volume.ParentLocation, volume.Location))
		if path != "" && !slices.Contains(paths, path) {
			paths = append(paths, path)
		}
	}
	return paths, nil
}

// requireOneErasedDisk fails unless a reset without partitions is known to erase the system disk alone.
func (s *Session) requireOneErasedDisk(ctx context.Context) error {
	paths, err := s.erasedDisks(ctx)
	if err != nil {
		return fmt.Errorf("cannot read which disks would be erased: %w: %w", err, connection.ErrNotSent)
	}
	if len(paths) != 1 {
		return fmt.Errorf("it would erase %d disks (%s) instead of the system disk alone: %w", len(paths), strings.Join(paths, ", "), connection.ErrNotSent)
	}
	return nil
}
