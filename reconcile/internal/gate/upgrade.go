package gate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"ichor.maesh.dev/internal/intent"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// Upgrader is the optional part of Session that upgrades need.
type Upgrader interface {
	PullImage(ctx context.Context, store talos.ImageStore, image string) (string, error)
	Install(ctx context.Context, image string) (talos.InstallResult, error)
	InstallerRunning(ctx context.Context) (bool, error)
	LegacyUpgrade(ctx context.Context, image string, mode talos.RebootMode) error
}

// installWatcher is an optional extension of Upgrader.
type installWatcher interface {
	RefreshImage(ctx context.Context, store talos.ImageStore, image string) (string, error)
	LegacyUpgradeAndWait(ctx context.Context, image string, mode talos.RebootMode) error
	AwaitFirstInstall(ctx context.Context) error
}

var (
	_ Upgrader       = (*talos.Session)(nil)
	_ installWatcher = (*talos.Session)(nil)
)

// pullTimeout is generous, because a pull that is cancelled may have to start over.
func pullTimeout(t core.Timing) time.Duration { return 3 * core.InstallTimeout(t) }

// legacyUpgradeTimeout covers the call's own pull and drain, and the install.
func legacyUpgradeTimeout(t core.Timing) time.Duration { return 2 * core.InstallTimeout(t) }

// errInstallerFailed marks an install that ran and exited with a non-zero code.
var errInstallerFailed = errors.New("the installer exited")

func withUpgrader(send func(context.Context, Upgrader, delivery) error) func(context.Context, delivery) error {
	return func(ctx context.Context, d delivery) error {
		upgrader, ok := d.session.(Upgrader)
		if !ok {
			return fmt.Errorf("this Talos client cannot upgrade: %w", talos.ErrNotSent)
		}
		return send(ctx, upgrader, d)
	}
}

func sendPull(ctx context.Context, s Upgrader, d delivery) (err error) {
	store := talos.CRIImages
	if c := d.Action.Component; c == talos.Talos || c == talos.Kubelet || c == talos.Etcd {
		store = talos.SystemImages
	}
	pull := s.PullImage
	if watcher, ok := s.(installWatcher); ok && d.Action.Kind == core.ActRefreshImage {
		pull = watcher.RefreshImage
	}
	*d.Output, err = pull(ctx, store, d.Action.Image)
	return err
}

func sendInstall(ctx context.Context, s Upgrader, d delivery) error {
	result, err := s.Install(ctx, d.Action.Pulled)
	if err == nil && result.ExitCode != 0 {
		return fmt.Errorf("%w with code %d: %s", errInstallerFailed, result.ExitCode, result.Output)
	}
	return err
}

func sendAwaitInstaller(ctx context.Context, s Upgrader, _ delivery) error {
	running, err := s.InstallerRunning(ctx)
	if running {
		return errors.New("the installer is still running")
	}
	return err
}

func sendLegacyUpgrade(ctx context.Context, s Upgrader, d delivery) error {
	image := cmp.Or(d.Action.Pulled, d.Action.Image)
	if watcher, ok := s.(installWatcher); ok {
		return watcher.LegacyUpgradeAndWait(ctx, image, rebootMode(d))
	}
	return cmp.Or(s.LegacyUpgrade(ctx, image, rebootMode(d)), errors.New("this Talos client cannot read the installer's result"))
}

func sendAwaitFirstInstall(ctx context.Context, d delivery) error {
	watcher, ok := d.session.(installWatcher)
	if !ok {
		return nil
	}
	err := watcher.AwaitFirstInstall(ctx)
	if errors.Is(err, talos.ErrInstallFailed) {
		*d.Output, err = d.gate.Scrubber.Text(err.Error()), nil
	}
	return err
}

func rebootMode(d delivery) talos.RebootMode {
	if d.Cluster.Spec.Rollout.RebootModeOrDefault() == schema.RebootModePowerCycle {
		return talos.RebootPowercycle
	}
	return talos.RebootDefault
}

func classify(err error) statefile.Outcome {
	if errors.Is(err, errInstallerFailed) || errors.Is(err, talos.ErrInstallFailed) {
		return statefile.OutcomeFailed
	}
	return intent.Classify(err)
}

// refuseSecondInstall protects the boot entry that Talos falls back to.
func refuseSecondInstall(a Attempt) string {
	if m := a.State.Machines[a.Action.Machine]; core.Installs(a.Action.Kind) && m != nil && m.InstalledOn == a.Boot {
		return "an install was already sent to this boot; the machine must reboot first"
	}
	return ""
}

// doOnNode makes an idempotent Talos call, to the intended machine and boot only.
func (g *Gate) doOnNode(ctx context.Context, c Call, spec callSpec) error {
	ctx, cancel := context.WithTimeout(ctx, spec.timeout(g.Timing))
	defer cancel()
	session, a, err := g.probe(ctx, c)
	if err != nil {
		return err
	}
	defer session.Close()
	a.LeaseAge, a.LeaseHeld = g.Lease.Age()
	if err := Refuse(a); err != nil {
		return err
	}
	return spec.send(ctx, delivery{Call: c, spec: spec, gate: g, session: session})
}
