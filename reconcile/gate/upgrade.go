package gate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/intent"
	"ichor.maesh.dev/talos/render"
)

// errInstallerFailed marks an install that ran and exited with a non-zero code.
var errInstallerFailed = errors.New("the installer exited")

func sendPull(ctx context.Context, d delivery) (err error) {
	store := talos.CRIImages
	switch d.Action.Component {
	case render.Talos:
		store = talos.InstallerImages
	case render.Kubelet, render.Etcd:
		store = talos.SystemImages
	case core.RegistryProbe: // The pods' own copy must stay, because the registry may not answer.
		store = talos.SystemImages
	}
	// A pinned installer cannot have changed, and its upgrade must not depend on the registry.
	pinnedInstaller := d.Action.Component == render.Talos && strings.Contains(d.Action.Image, "@")
	pull := d.session.PullImage
	if d.Action.Kind == core.ActRefreshImage && !pinnedInstaller {
		pull = d.session.RefreshImage
	}
	*d.Output, err = pull(ctx, store, d.Action.Image)
	return err
}

func sendInstall(ctx context.Context, d delivery) error {
	result, err := d.session.Install(ctx, d.Action.Pulled)
	if err == nil && result.ExitCode != 0 {
		return fmt.Errorf("%w with code %d: %s", errInstallerFailed, result.ExitCode, result.Output)
	}
	return err
}

func sendAwaitInstaller(ctx context.Context, d delivery) error {
	running, err := d.session.InstallerRunning(ctx)
	if running {
		return errors.New("the installer is still running")
	}
	return err
}

func sendLegacyUpgrade(ctx context.Context, d delivery) error {
	return d.session.LegacyUpgradeAndWait(ctx, cmp.Or(d.Action.Pulled, d.Action.Image), rebootMode(d))
}

func sendAwaitFirstInstall(ctx context.Context, d delivery) error {
	err := d.session.AwaitFirstInstall(ctx)
	if errors.Is(err, talos.ErrInstallFailed) {
		*d.Output, err = d.gate.Scrubber.Text(err.Error()), nil
	}
	return err
}

func rebootMode(d delivery) talos.RebootMode {
	return core.RebootMode(d.Cluster.Spec.Rollout, core.BootsNewImage(d.Base, d.Action))
}

func classify(err error) clusterstate.Outcome {
	if errors.Is(err, errInstallerFailed) || errors.Is(err, talos.ErrInstallFailed) {
		return clusterstate.OutcomeFailed
	}
	return intent.Classify(err)
}

// refuseSecondInstall protects the boot entry that Talos falls back to.
func refuseSecondInstall(a Attempt) diag.Message {
	if m := a.State.Machines[a.Action.Machine]; core.Installs(a.Action.Kind) && m != nil && m.InstalledOn == a.Boot {
		return diag.New("an install was already sent to this boot; the machine must reboot first")
	}
	return diag.None
}

// refuseUnknownEntry keeps Ichor from starting a system that may be broken. An operation may, because its plan has warned.
func refuseUnknownEntry(a Attempt) diag.Message {
	memory := a.State.Machines[a.Action.Machine]
	if memory == nil || !slices.Contains(core.EndsBoot, a.Action.Kind) || core.IsOperationLock(a.State.Lock) {
		return diag.None
	}
	if memory.BootEntryInDoubt {
		return diag.Newf("the next boot of %s may start a system that has not worked", a.Action.Machine).With(core.SeeStatus)
	}
	return diag.None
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
	return spec.send(ctx, g.deliver(c, spec, session, nil))
}
