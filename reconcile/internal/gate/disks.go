package gate

import (
	"context"
	"errors"
	"time"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/reclaim"
	"ichor.maesh.dev/talos"
)

// DiskWiper is the optional part of Session that a reclaim needs.
type DiskWiper interface {
	Disks(ctx context.Context) ([]talos.Disk, error)
	WipeDevices(ctx context.Context, devices []talos.DeviceWipe) error
}

var _ DiskWiper = (*talos.Session)(nil)

// resolveDevices finds the pinned disks on the connection that will send the wipe, because device
// names can change, and checks again that they are unchanged and unused.
func resolveDevices(ctx context.Context, s Session, a *Attempt) error {
	wiper, ok := s.(DiskWiper)
	if !ok || a.Action.Reclaim == nil {
		return errors.New("this Talos client cannot wipe disks")
	}
	disks, err := wiper.Disks(ctx)
	if err != nil {
		return err
	}
	a.devices, err = reclaim.Resolve(*a.Action.Reclaim, disks)
	a.Facts["devices"] = reclaim.Names(a.devices)
	return err
}

func sendWipeDisks(ctx context.Context, d delivery) error {
	return d.session.(DiskWiper).WipeDevices(ctx, d.devices) // resolveDevices has checked the type.
}

// wipeTimeout allows for discarding large disks, which Talos does before it responds.
func wipeTimeout(t core.Timing) time.Duration { return t.ComeBack }
