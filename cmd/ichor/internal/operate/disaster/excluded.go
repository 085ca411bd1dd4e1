package disaster

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/exclusion"
)

// excluded returns the approved control planes of the checkout that a recovery leaves out.
func (r *Recovery) excluded(m *recovery.Marker) (machines []recovery.Machine) {
	for name, declared := range r.declared {
		included := slices.ContainsFunc(m.Machines, func(one recovery.Machine) bool { return one.Name == name })
		if declared.Spec.Approved && !included {
			machines = append(machines, recovery.Machine{Name: name, Endpoint: declared.Spec.Endpoint, UUID: strings.ToLower(declared.Spec.UUID)})
		}
	}
	return machines
}

// recordExclusions tells later runs which machines still have the replaced etcd. It must precede
// the release of the lock, which a repeated command takes as proof that it is done.
func (r *Recovery) recordExclusions(ctx context.Context, ended *recovery.Marker, fence *recovery.StateFence) error {
	if ended.Recovered == nil {
		return nil
	}
	if err := fence.Hold(ctx); err != nil {
		if _, released := errors.AsType[*recovery.FenceError](err); released {
			return nil
		}
		return err
	}
	restored := xslices.Map(ended.Machines, func(m recovery.Machine) string { return m.UUID })
	without := xslices.Map(r.excluded(ended), func(m recovery.Machine) string { return m.Name })
	return fence.State.Swap(ctx, func(s *clusterstate.State) error {
		exclusion.Record(s, restored, without, ended.Began.UTC().Truncate(time.Second))
		return nil
	})
}
