package upgrade

import (
	"cmp"
	"slices"
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/canary"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/effect"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/waves"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/render"
)

// cordonOwner is the same for signed upgrades, so that a retry inherits the cordon.
const cordonOwner = "upgrade"

// maxInstalls permits one more install, on a new boot, after a reinstall with an unknown outcome.
const maxInstalls = 2

// Reasons for which an upgrade stops.
const (
	reasonRolledBack    = "RolledBack"
	reasonPullFailed    = "ImagePullFailed"
	reasonInstallFailed = "InstallFailed"
	reasonNeedsApproval = "NeedsApproval"
)

// node is the state machine that upgrades Talos on one machine.
type node struct {
	*steps.Decision
	*clusterstate.NodeUpgrade
	// signed is nil unless an operation drives the upgrade.
	signed *schema.NodeOperation
}

func newNode(d *steps.Decision, m *schema.TalosMachine, pulled string, signed bool) node {
	seen, _ := d.In.Observed(m.Metadata.Name)
	target := seen.Config.Installer
	n := &clusterstate.NodeUpgrade{
		Machine: m.Metadata.Name, Image: target.Image, Version: target.Version, Schematic: target.Schematic,
		Reinstall: core.RunsInstaller(seen, target), Phase: clusterstate.UpgradeDrain, Since: d.In.Timestamp(),
		AddsKernelArgs: core.RunsInstaller(seen, target) && lacksKernelArgs(seen),
	}
	if pulled != target.Image {
		n.Pulled = pulled
	}
	n.Config, _ = configToStage(d, m, signed)
	if n.Config != "" {
		n.NeedsConfig = core.ChangesContents(d.Next.Machines[n.Machine], seen) || len(refusedSettings(seen, n.Version)) > 0
		if core.RunsReady(seen) {
			n.ConfigFrom = seen.Config.Active
			n.SettingsFrom = seen.Config.ActiveSettings
		}
	}
	recordIdentity(d, m, seen)
	recordSchematic(d, n.Machine, seen)
	setNode(d.Next, n.Machine, n)
	return node{Decision: d, NodeUpgrade: n}
}

func (n node) seen() core.Seen {
	seen, _ := n.In.Observed(n.Machine)
	return seen
}

func (n node) setPhase(phase clusterstate.UpgradePhase) { n.Phase, n.Since = phase, n.In.Timestamp() }

func (n node) enter(phase clusterstate.UpgradePhase) steps.Result {
	n.setPhase(phase)
	return n.advance()
}

func (n node) after(limit time.Duration) bool {
	return n.In.Elapsed(n.Since) >= limit
}

// overdue is after for a wait whose end stops the upgrade. It records that wait.
func (n node) overdue(limit time.Duration) bool {
	return n.In.AwaitStep(n.Machine, n.Since, limit).Expired() && !n.In.Stabilizing(n.Machine)
}

// queued returns why the upgrade must not plan a call, or diag.None. An operation already has its turn.
func (n node) queued() diag.Message {
	if n.signed != nil {
		return diag.None
	}
	return n.Queued(activity.Upgrade)
}

func (n node) call(kind core.ActionKind, format string, args ...any) *core.Action {
	a := action(n.Decision, kind, n.Machine, render.Talos, n.Image)
	a.Why = diag.Newf(format, args...)
	a.Exceptions = n.exceptions()
	return a
}

func (n node) disrupt(from steps.Stage) steps.Step {
	m := n.In.Cluster.Machine(n.Machine)
	x := steps.Disruption{
		Machine: n.Machine, Owner: cordonOwner, Record: &n.Evacuation, Boot: n.BootID, Drain: steps.DrainIfPossible(m, n.seen()),
		Gates: steps.GateRequest{Operation: n.Operation, Skip: n.signed != nil && n.signed.SkipGates, SkipDrain: n.signed != nil && n.signed.SkipDrain},
		Check: func() (diag.Message, diag.Message) { return askTalos(n.Decision, admit.Install, m, n.signed).Split() }, Queued: n.queued(),
		Admit: admit.WhileDrained(n.Decision, admit.Request{Step: admit.DrainedForTalos, Machine: n.Machine, Signed: n.signed, Exceptions: n.exceptions()}),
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

// installImageOutdated reports whether the machine's config names another installer than both this upgrade and Git.
func (n node) installImageOutdated() bool {
	image := n.seen().Config.Images.Installer
	return image != "" && image != n.Image && !n.retargeted()
}

// wanted reports whether the install is still permitted. It is checked until the install is sent.
func (n node) wanted() bool {
	seen := n.seen()
	switch {
	case !core.ImagesCompared(seen):
		return true // Admission waits.
	case n.retargeted(), n.configOutdated():
		return false
	case !objection(n.Decision, n.In.Cluster.Machine(n.Machine), seen).None():
		return false
	case !bootEntryObjection(n.Decision, n.Machine, seen).None():
		return false
	case n.signed != nil:
		return n.signed.Image == n.Image
	case n.Next.Revision.Refused != nil, n.In.Cluster.Object.Spec.Rollout.RebootPolicy() == schema.RebootsManual:
		return false
	}
	request := n.Next.Machines[n.Machine].Upgrade
	return request != nil && NeedsInstall(seen, request)
}

// prepare drains the machine. That precedes the install, so that a stuck drain leaves the next
// boot unchanged.
func (n node) prepare() steps.Result {
	if r := n.watchEarlyBoot(); !r.None() {
		return r
	}
	if !n.wanted() {
		steps.RecordInterruptedDrain(n.Decision, n.Machine, n.Evacuation)
		return n.end()
	}
	if n.signed == nil && (n.In.Frozen(n.Next) || waves.BacksOut(n.Decision, core.Upgrades(n.Next), n.Machine)) {
		return n.end()
	}
	step := n.disrupt(steps.StageCheck)
	steps.ReclaimCordon(n.Next, n.Evacuation)
	switch why, checking := cmp.Or(step.Stuck, step.Wait), step.Stage == steps.StageCheck; {
	case step.Stage == steps.StageGates, checking && (n.Evacuation == nil || n.In.QueuedOperation() != ""):
		return n.end() // The cause may need the lock.
	case checking && !n.overdue(n.In.Cluster.Object.Spec.Rollout.Drain.Limit()):
		return working("waiting: %s", why)
	case checking, step.Stuck != diag.None:
		n.Phase = clusterstate.UpgradeDrain
		return n.stopDrain(why)
	case step.Stage != steps.StageCall:
		if k := n.In.Kubernetes; step.Act != nil && k != nil && k.LastDrain(step.Act.Drain) != nil {
			step.Wait = diag.New(k.LastDrain(step.Act.Drain).Sentence())
		}
		return stepResult(step, "draining "+n.Machine)
	case n.Phase != clusterstate.UpgradeInstall:
		n.setPhase(clusterstate.UpgradeInstall)
	}
	return n.install()
}

// prepareReboot returns the zero Result once an installed machine may reboot. One that must wait
// for long is uncordoned meanwhile, and drained again.
func (n node) prepareReboot() steps.Result {
	if why := n.secondDrainWaits(); why != diag.None {
		r := working("waiting to reboot %s: %s", n.Machine, why)
		r.Active = false
		return r
	}
	step := n.disrupt(steps.StageCheck)
	steps.ReclaimCordon(n.Next, n.Evacuation)
	switch why := cmp.Or(step.Stuck, step.Wait); {
	case step.Stage == steps.StageCall:
		return steps.Result{}
	case step.Stage != steps.StageDrain:
		r := working("waiting to reboot %s: %s", n.Machine, why)
		r.Active = !n.after(n.In.Timing.Patience) || n.In.Stabilizing(n.Machine)
		if !r.Active {
			n.releaseCordon()
		}
		return r
	case step.Stuck != diag.None:
		return n.stopDrain(why)
	}
	return stepResult(step, "draining "+n.Machine)
}

// secondDrainWaits returns why an installed machine that was uncordoned is left alone, or diag.None.
// Such machines go one at a time, because the limits of their wave were checked long ago.
func (n node) secondDrainWaits() diag.Message {
	if n.signed == nil && slices.Contains(n.SkipsDrain, n.Machine) {
		return diag.New("it follows the operation that skips its drain")
	}
	if n.Evacuation != nil || n.signed != nil {
		return diag.None
	}
	if v := admit.Ask(n.Decision, admit.Request{Step: admit.SecondDrain, Machine: n.Machine}); !v.Admitted() {
		return v.Message
	}
	for _, mate := range core.Upgrades(n.Next) {
		if mate.Node != nil && mate.Node.Stopped == diag.None && mate.Node.Evacuation != nil {
			return diag.New("it follows " + mate.Node.Machine)
		}
	}
	return diag.None
}

func stepResult(step steps.Step, doing string) steps.Result {
	r := working("%s", doing)
	r.Action = step.Act
	if step.Wait != diag.None {
		r.Message = diag.Newf("%s (%s)", r.Message, step.Wait)
	}
	return r
}

// finish uncordons the machine and updates install.image. If either takes too long, the removal of
// leftover cordons and the config rollout do it later.
func (n node) finish() steps.Result {
	if seen := n.seen(); !n.after(n.In.Timing.Patience) {
		if step := n.disrupt(steps.StageUncordon); !step.Done() {
			return stepResult(step, "uncordoning "+n.Machine)
		}
		if n.installImageOutdated() && !steps.HasStaged(seen) {
			return sending(n.queued(), withConfig(n.call(core.ActSetImage, "updating install.image on %s", n.Machine), seen))
		}
	}
	memory := n.Next.Machines[n.Machine]
	memory.DefaultEntry = nil
	for _, op := range n.Next.Operations {
		if op.Phase == clusterstate.OperationPaused && op.Target == n.Machine {
			op.Reinstall = false // It has happened, so a resume must not repeat it.
		}
	}
	memory.Deferred = slices.DeleteFunc(slices.Clone(memory.Deferred), func(c clusterstate.DeferredChange) bool { return effect.Of(c.Field) == effect.AtUpgrade })
	if slices.Contains(n.Wanted, n.Machine) { // Only control planes render manifests.
		requestSync(n.Decision)
	}
	if !n.retargeted() {
		n.Next.Upgrade.Done++
		canary.ProveImage(n.Decision, n.Machine, render.Talos, n.Image)
		memory.Upgrade = nil
	} else if memory.Upgrade != nil {
		memory.Upgrade = &clusterstate.UpgradeRequest{From: n.Image}
	}
	return n.end()
}

// releaseCordon has the machine uncordoned. It is drained again before it reboots.
func (n node) releaseCordon() {
	if n.Evacuation != nil && n.Evacuation.Cordoned {
		steps.ReleaseCordon(n.Next, n.Machine, n.Evacuation)
		n.Evacuation = nil
	}
}

func (n node) end() steps.Result {
	steps.ReleaseCordon(n.Next, n.Machine, n.Evacuation)
	setNode(n.Next, n.Machine, nil)
	return steps.Result{}
}
