package gate

import (
	"context"
	"errors"
	"time"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/reclaim"
)

// resolveDevices finds the pinned disks on the connection that will send the wipe, because device
// names can change, and checks again that they are unchanged and unused.
func resolveDevices(ctx context.Context, s TalosSession, a *Attempt) error {
	if a.Action.Reclaim == nil {
		return errors.New("the call names no disks")
	}
	disks, err := s.Disks(ctx)
	if err != nil {
		return err
	}
	a.devices, err = reclaim.Resolve(*a.Action.Reclaim, disks)
	a.Facts["devices"] = reclaim.Names(a.devices)
	return err
}

func sendWipeDisks(ctx context.Context, d delivery) error {
	return d.session.WipeDevices(ctx, d.devices)
}

// wipeTimeout allows for discarding large disks, which Talos does before it responds.
func wipeTimeout(t core.Timing) time.Duration { return t.ComeBack }
