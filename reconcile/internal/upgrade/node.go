package upgrade

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ichor.maesh.dev/reconcile/internal/activity"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/effect"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// cordonOwner is the same for signed upgrades, so that a retry inherits the cordon.
const cordonOwner = "upgrade"

// maxInstalls permits one more install, on a new boot, after a reinstall with an unknown outcome.
const maxInstalls = 2

// Reasons for which an upgrade stops.
const (
	reasonRolledBack    = "RolledBack"
	reasonInstallFailed = "InstallFailed"
)

// node is the state machine that upgrades Talos on one machine.
type node struct {
	*steps.Decision
	*statefile.NodeUpgrade
	// signed is nil unless an operation drives the upgrade.
	signed *schema.NodeOperation
}

func newNode(d *steps.Decision, m *schema.TalosMachine, pulled string) node {
	seen, _ := d.In.Observed(m.Metadata.Name)
	target := seen.Config.Installer
	d.Next.Upgrade.Node = &statefile.NodeUpgrade{
		Machine: m.Metadata.Name, Image: target.Image, Version: target.Version, Schematic: target.Schematic,
		Reinstall: shows(seen, target), Phase: core.UpgradeDrain, Since: d.In.Timestamp(),
		AddsKernelArgs: shows(seen, target) && lacksKernelArgs(seen),
	}
	if pulled != target.Image {
		d.Next.Upgrade.Node.Pulled = pulled
	}
	return node{Decision: d, NodeUpgrade: d.Next.Upgrade.Node}
}

// advance returns the next step, or the zero Result once the machine is finished or abandoned.
func (n node) advance() steps.Result {
	m := n.In.Cluster.Machine(n.Machine)
	switch {
	case m == nil || !n.Excluded(m).None():
		return n.end()
	case n.Stopped != "":
		return n.watchStopped()
	}
	switch n.Phase {
	case core.UpgradeDrain, core.UpgradeInstall:
		return n.prepare()
	case core.UpgradeInstalling, core.UpgradeInstalled:
		return n.reboot()
	case core.UpgradeReboot:
		return n.verify()
	}
	return n.finish()
}

func (n node) seen() core.Seen {
	seen, _ := n.In.Observed(n.Machine)
	return seen
}

func (n node) setPhase(phase string) { n.Phase, n.Since = phase, n.In.Timestamp() }

func (n node) enter(phase string) steps.Result {
	n.setPhase(phase)
	return n.advance()
}

func (n node) after(limit time.Duration) bool {
	return n.In.Elapsed(core.UpgradeMoment(n.Machine), n.Since) >= limit
}

// queued returns why the upgrade must not plan a call, or "". An operation already has its turn.
func (n node) queued() string {
	if n.signed != nil {
		return ""
	}
	return n.Queued(activity.Upgrade)
}

func (n node) call(kind core.ActionKind, format string, args ...any) *core.Action {
	a := action(n.Decision, kind, n.Machine, talos.Talos, n.Image)
	a.Why = fmt.Sprintf(format, args...)
	return a
}

func (n node) disrupt(from steps.Stage) steps.Step {
	m := n.In.Cluster.Machine(n.Machine)
	x := steps.Disruption{
		Machine: n.Machine, Owner: cordonOwner, Record: &n.Evacuation, Boot: n.BootID, Drain: steps.DrainIfPossible(m, n.seen()),
		Gates: steps.GateRequest{Operation: n.Operation, Skip: n.signed != nil && n.signed.SkipGates, SkipDrain: n.signed != nil && n.signed.SkipDrain},
		Check: func() (string, string) { return checkMachine(n.Decision, m, n.signed) }, Queued: n.queued(),
	}
	if n.signed != nil && n.signed.SkipDrain {
		x.Drain = steps.WithoutDrain("the operation sets skipDrain")
	}
	return steps.Disrupt(n.Decision, x, from)
}

// retargeted reports whether Git now declares another installer for the machine.
func (n node) retargeted() bool {
	image := n.seen().Config.Installer.Image
	return image != "" && image != n.Image
}

// wanted reports whether the install is still permitted. It is checked until the install is sent.
func (n node) wanted() bool {
	seen := n.seen()
	switch {
	case !compared(seen):
		return true // checkMachine waits.
	case n.retargeted() || !objection(n.Decision, n.In.Cluster.Machine(n.Machine), seen).None() || defaultUnknown(n.Next.Machines[n.Machine], seen):
		return false
	case n.signed != nil:
		return n.signed.Image == n.Image
	}
	request := n.Next.Machines[n.Machine].Upgrade
	return request != nil && needsInstall(seen, request) && n.Next.Revision.Refused == nil &&
		n.In.Cluster.Object.Spec.Rollout.RebootPolicy() != schema.RebootsManual
}

// prepare drains the machine. That precedes the install, so that a stuck drain leaves the next
// boot unchanged.
func (n node) prepare() steps.Result {
	if !n.wanted() || n.MateFailed() {
		return n.end()
	}
	step := n.disrupt(steps.StageCheck)
	steps.ReclaimCordon(n.Next, n.Evacuation)
	switch why, checking := cmp.Or(step.Stuck, step.Wait), step.Stage == steps.StageCheck; {
	case step.Stage == steps.StageGates, checking && (n.Evacuation == nil || n.In.QueuedOperation() != ""):
		return n.end() // The cause may need the lock.
	case checking && !n.after(n.In.Cluster.Object.Spec.Rollout.Drain.Limit()):
		return working("waiting: %s", why)
	case checking, step.Stuck != "":
		n.Phase = core.UpgradeDrain
		n.Failures++
		n.DrainSettings = steps.DrainSettings(n.In)
		return n.stop(core.Verdictf("DrainFailed", "%s (attempt %d of %d); %s", why, n.Failures, maxFailures, steps.FailedDrainHint(n.In, schema.ActionUpgrade, n.Machine)))
	case step.Stage != steps.StageCall:
		if k := n.In.Kubernetes; step.Act != nil && k != nil && k.LastDrain(step.Act.Drain) != nil {
			step.Wait = k.LastDrain(step.Act.Drain).Sentence()
		}
		return stepResult(step, "draining "+n.Machine)
	case n.Phase != core.UpgradeInstall:
		n.setPhase(core.UpgradeInstall)
	}
	return n.install()
}

func stepResult(step steps.Step, doing string) steps.Result {
	r := working("%s", doing)
	if r.Action = step.Act; step.Wait != "" {
		r.Message += " (" + step.Wait + ")"
	}
	return r
}

func (n node) install() steps.Result {
	seen := n.seen()
	name, pulled := pull(n.Decision, change{n.Machine, talos.Talos, cmp.Or(n.Pulled, n.Image)}, n.Failures)
	switch {
	case Failed(pulled):
		return n.stopForRetry(pulled.Verdict)
	case n.after(n.In.Timing.Return):
		return n.stopForRetry(core.Verdictf(reasonInstallFailed, "the install on %s did not start within %s; the agent's log has the cause", n.Machine, n.In.Timing.Return))
	case !pulled.None():
		return pulled
	case seen.Leads() && len(n.Etcd.Members) > 1 && !n.Forfeited:
		forfeit := n.call(core.ActForfeit, "moving etcd leadership away from %s", n.Machine)
		forfeit.Facts["leads"] = "yes"
		return sending(n.queued(), forfeit)
	case n.Next.Machines[n.Machine].InstalledOn == seen.BootID:
		// A second install on one boot can destroy the boot entry of the running version.
		if !seen.NeedsLegacyUpgrade() && !n.In.Job(*n.call(core.ActAwaitInstaller, "")).Done {
			return working("waiting for the previous installer on %s", n.Machine)
		}
		if seen.NeedsLegacyUpgrade() && seen.Stage == "running" {
			n.Next.Machines[n.Machine].DefaultEntry = nil // That call reboots if it has any effect.
		}
		n.BootID = seen.BootID
		return n.enter(core.UpgradeInstalled)
	}
	install := n.call(core.ActInstall, "installing Talos %s on %s", withDigest(n.Version, name), n.Machine)
	if seen.NeedsLegacyUpgrade() {
		install.Kind, install.Why = core.ActLegacyUpgrade, install.Why+" and rebooting it"
	}
	install.Pulled = name
	return sending(n.queued(), withConfig(install, seen))
}

// reboot ends the boot on which an install was sent. From here on, a revert does not stop the machine.
func (n node) reboot() steps.Result {
	if boot := n.seen().BootID; boot != "" && boot != n.BootID {
		return n.enter(core.UpgradeReboot)
	}
	if n.Phase == core.UpgradeInstalling {
		// The installer outlives its stream, and the request may arrive until its deadline.
		expired := n.In.ElapsedAtLeast(core.UpgradeMoment(n.Machine), n.Since) >= core.InstallTimeout(n.In.Timing)
		if !expired || !n.In.Job(*n.call(core.ActAwaitInstaller, "")).Done {
			r := working("waiting for the installer on %s, whose result was lost", n.Machine)
			if _, responds := n.In.Observed(n.Machine); !responds && n.after(n.In.Timing.Patience) {
				r.Message += "; it is unreachable; " + core.RemoveGoneHint(n.Machine)
			}
			r.Active = !expired || !n.after(core.InstallTimeout(n.In.Timing)+n.In.Timing.ComeBack)
			return r
		}
		n.setPhase(core.UpgradeInstalled)
	}
	if why := cmp.Or(checkMachine(n.Decision, n.In.Cluster.Machine(n.Machine), n.signed)); why != "" {
		r := working("waiting to reboot %s: %s", n.Machine, why)
		r.Active = !n.after(n.In.Timing.Patience)
		return r
	}
	return sending(n.queued(), n.call(core.ActReboot, "rebooting %s", n.Machine))
}

// arrived reports whether the machine runs the new installation.
func (n node) arrived() bool {
	seen := n.seen()
	if args := seen.HasKernelArgs(); n.AddsKernelArgs && args != talos.Unknown {
		return args == talos.Yes
	}
	return shows(seen, talos.Installer{Version: n.Version, Schematic: n.Schematic}) && (n.Confirmed || !n.Reinstall)
}

// booted reports whether the machine has reported what it runs since the upgrade's reboot.
func (n node) booted() bool {
	seen := n.seen()
	return seen.BootID != "" && seen.BootID != n.BootID && seen.TalosVersion != "" && seen.Installation.Known
}

// rolledBack reports whether the machine is seen to run its previous system after an install that
// may have succeeded.
func (n node) rolledBack() bool {
	installed := n.Installs > 0 && (!n.Reinstall || n.AddsKernelArgs)
	return n.booted() && !n.arrived() && (installed || defaultUnknown(n.Next.Machines[n.Machine], n.seen()))
}

// verify waits for the machine and reads what it has booted.
func (n node) verify() steps.Result {
	seen, step := n.seen(), n.disrupt(steps.StageReturn)
	booted := n.booted()
	switch returned := step.Stage > steps.StageReturn; {
	case seen.Mode == talos.ModeMaintenance:
		return n.stop(core.Verdictf("NeedsApproval", "%s came back from its upgrade in maintenance mode; check its console and boot media, then %s", n.Machine,
			steps.ReapproveRemedy(n.In.Cluster.Name(), n.Machine)))
	case returned && n.arrived():
		return n.enter(core.UpgradeUncordon)
	case n.rolledBack():
		return n.stopRolledBack()
	case booted && !n.arrived() && n.Installs >= maxInstalls:
		return n.stopForRetry(core.Verdictf("UpgradeStopped", "the results of %d installs on %s were lost, and it cannot report which custom image it runs; "+
			"make sure that the agent runs on another machine", n.Installs, n.Machine))
	case booted && !n.arrived() && (returned || n.signed != nil && core.NeedsRepair(n.In, n.Next, n.Machine)):
		return n.enter(core.UpgradeDrain)
	case n.after(n.In.Timing.Return) && !step.NeedKubernetes && n.arrived():
		return n.stop(core.Verdictf("UpgradeStopped", "%s is not Ready %s after its upgrade (%s); %s", n.Machine, n.In.Timing.Return, step.Wait, goBack(n.Machine)))
	case n.after(n.In.Timing.Return) && !step.NeedKubernetes:
		return n.stopForRetry(core.Verdictf("UpgradeStopped", "%s is not Ready %s after its reboot was requested (%s); check its console", n.Machine, n.In.Timing.Return, step.Wait))
	}
	return stepResult(steps.Step{Progress: steps.Progress{Wait: step.Wait + steps.WaitNote(n.In, n.Machine, n.Since)}}, "waiting for "+n.Machine)
}

// finish uncordons the machine and updates install.image. If either takes too long, the removal of
// leftover cordons and the config rollout do it later.
func (n node) finish() steps.Result {
	if seen := n.seen(); !n.after(n.In.Timing.Patience) {
		if step := n.disrupt(steps.StageUncordon); !step.Done() {
			return stepResult(step, "uncordoning "+n.Machine)
		}
		if image := seen.Config.Images.Installer; image != "" && image != n.Image && !n.retargeted() && unsettled(n.Machine, seen) == "" {
			return sending(n.queued(), withConfig(n.call(core.ActSetImage, "updating install.image on %s", n.Machine), seen))
		}
	}
	memory := n.Next.Machines[n.Machine]
	memory.DefaultEntry = nil
	for _, op := range n.Next.Operations {
		if op.Phase == statefile.OperationPaused && op.Target == n.Machine {
			op.Reinstall = false // It has happened, so a resume must not repeat it.
		}
	}
	memory.Deferred = slices.DeleteFunc(slices.Clone(memory.Deferred), func(c statefile.DeferredChange) bool { return effect.Of(c.Field) == effect.AtUpgrade })
	if !n.retargeted() {
		n.Next.Upgrade.Done++
		steps.Prove(n.Decision, steps.TalosChange, n.Machine)
		if slices.Contains(n.Wanted, n.Machine) { // Only control planes render manifests.
			requestSync(n.Decision)
		}
		memory.Upgrade = nil
	} else if memory.Upgrade != nil {
		memory.Upgrade = &statefile.UpgradeRequest{From: n.Image}
	}
	return n.end()
}

func (n node) end() steps.Result {
	steps.ReleaseCordon(n.Next, n.Machine, n.Evacuation)
	n.Next.Upgrade.Node = nil
	return steps.Result{}
}
