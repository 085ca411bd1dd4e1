package talos

import (
	"context"
	"errors"

	runtimeres "github.com/siderolabs/talos/pkg/machinery/resources/runtime"

	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
)

// UnattendedInstall is the state of a first install by an UnattendedInstallConfig, on Talos 1.14 and
// later. The machine keeps its config and retries until the install succeeds.
type UnattendedInstall struct {
	// Pending is set until the machine has booted the installed system.
	Pending bool
	// Error is why the last attempt failed; redacted. Talos clears it during the next attempt.
	Error string
	// Unread is set if the config has such an install, and Talos has not reported its status.
	Unread bool
}

// Installing reports whether a configured machine has not booted an installed system yet.
func (o Observation) Installing() bool { return o.Stage == "installing" || o.Unattended.Pending }

// unattendedInstall reads the status of an install that may be incomplete.
func (l *look) unattendedInstall(ctx context.Context) {
	l.mu.Lock()
	active := l.observation.Active
	l.mu.Unlock()
	kept := l.cache()
	if active == nil || active.UnattendedInstallConfig() == nil || kept.installed.Load() {
		return
	}
	if l.platform == imagename.Container {
		return // Talos installs nothing there.
	}
	l.mu.Lock()
	l.observation.Unattended.Unread = true
	l.mu.Unlock()
	l.read(ctx, "reading its install status", l.client.limits.read, func(ctx context.Context) (func(*Observation), error) {
		found, err := get[*runtimeres.UnattendedInstallStatus](ctx, l.session.state, runtimeres.NamespaceName,
			runtimeres.UnattendedInstallStatusType, runtimeres.UnattendedInstallStatusID)
		if errors.Is(err, errMissing) {
			return func(*Observation) {}, nil
		}
		if err != nil {
			return nil, err
		}
		status := UnattendedInstall{
			Pending: found.TypedSpec().Phase != runtimeres.UnattendedInstallPhaseInstalled,
			Error:   nodeText(l.session.scrubber, errors.New(found.TypedSpec().Error)),
		}
		kept.installed.Store(!status.Pending)
		return func(o *Observation) { o.Unattended = status }, nil
	})
}
