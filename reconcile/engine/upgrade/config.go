package upgrade

import (
	"cmp"
	"fmt"
	"slices"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/canary"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/talos/render"
)

// A new image boots with the config in Git, because either may need the other. A staged config has
// no try mode, so a change is staged only if it needs a reboot or may need the image.

// configTiming is when a machine that awaits an install gets its config change.
type configTiming int

const (
	// afterUpgrade is also the timing of a config that does not change.
	afterUpgrade configTiming = iota
	beforeUpgrade
	withUpgrade
)

func timingOf(d *steps.Decision, name string) configTiming {
	seen, _ := d.In.Observed(name)
	switch c := seen.Config; {
	case !core.ImagesCompared(seen) || !d.Eligible(name):
		return afterUpgrade
	case c.Wanted == "" || c.Problem != "": // It cannot be rendered.
		return afterUpgrade
	case c.Wanted == c.Active || c.OnlyInstaller:
		return afterUpgrade
	case TooOldForConfig(seen):
		return afterUpgrade
	case c.EtcdChanges, seen.FoundAt != "", d.Next.KubeProxy != nil && slices.Contains(d.Wanted, name): // The rollout has guards for these.
		return afterUpgrade
	case c.OnlyInstallOptions: // The installer reads them from the active config.
		return beforeUpgrade
	case core.ChangesContents(d.Next.Machines[name], seen):
		return withUpgrade
	case c.Unsafe != "", awaitsKubernetes(seen):
		return afterUpgrade
	case c.NeedsReboot:
		return withUpgrade
	}
	return beforeUpgrade
}

// awaitsKubernetes reports whether a change may have flags for the next Kubernetes version, which would stop the current one.
func awaitsKubernetes(seen core.Seen) bool {
	return seen.Config.ChangesKubernetes && minor(imagename.ReleaseOf(seen.Config.Targets.Kubelet)) > minor(imagename.ReleaseOf(seen.Config.Images.Kubelet))
}

// stageCall returns the call that stages the config in Git.
func stageCall(d *steps.Decision, m *schema.TalosMachine) *core.Action {
	name := m.Metadata.Name
	seen, _ := d.In.Observed(name)
	call := withConfig(action(d, core.ActStage, name, render.Talos, seen.Config.Installer.Image), seen)
	call.Digest, call.Why = seen.Config.Wanted, diag.Newf("staging the new config on %s for the boot of its new image", name)
	call.Repair = core.NeedsRepair(d.In, d.Next, name) || trial.PodsFail(d.Next.Trial, name)
	if !call.Repair {
		call.Change = canary.CountedChange(d, m, true)
	}
	return call
}

// configToStage returns the digest of the config that must boot with a machine's install, or diag.None. If
// the config stands in the way of the upgrade, it returns why instead.
func configToStage(d *steps.Decision, m *schema.TalosMachine, signed bool) (digest string, objection diag.Message) {
	name := m.Metadata.Name
	seen, _ := d.In.Observed(name)
	if timingOf(d, name) != withUpgrade {
		return "", diag.None
	}
	own := d.Next.FlightOf(name)
	failedHere := own.Rollback != nil || own.Rollout != nil && own.Rollout.Stopped != diag.None && own.Rollout.Digest == seen.Config.Wanted
	paired := core.ChangesContents(d.Next.Machines[name], seen)
	objection = cmp.Or(admit.Send(d, *stageCall(d, m)).Message, admit.SharedWait(d, name))
	switch {
	case seen.Config.Unsafe != "":
		objection = diag.Newf("the config in Git is unsafe for %s: %s", name, diag.Load(seen.Config.Unsafe, seen.Config.Diagnosis)).With(remedy.Revert, remedy.Correct)
	case failedHere && (!signed || !paired): // It may have failed only for lack of its image, which an operator can judge.
		objection = diag.Newf("a config change has failed on %s", name).With(remedy.Revert, remedy.Correct)
	}
	switch {
	case objection == diag.None:
		return seen.Config.Wanted, diag.None
	case signed && !paired:
		return "", diag.None
	}
	return "", objection
}

// refusedSettings names the flags and other settings of a machine's config that only the given Talos version refuses.
func refusedSettings(seen core.Seen, version string) []string {
	if minor(version) == minor(seen.TalosVersion) {
		return nil
	}
	flags := talosrelease.NewlyRefused(talosrelease.Flags(seen.Active), seen.TalosVersion, version)
	return append(flags, render.NewlyInvalid(seen.Active, seen.TalosVersion, version)...)
}

// flagObjection refuses to boot a version with a config in which it would not start a component.
func flagObjection(d *steps.Decision, m *schema.TalosMachine, seen core.Seen) core.Verdict {
	to := seen.Config.Installer.Version
	refused := refusedSettings(seen, to)
	if len(refused) == 0 {
		return core.Verdict{}
	}
	if staged, _ := configToStage(d, m, true); staged != "" {
		return core.Verdict{} // Validation has checked that one.
	}
	return core.Verdictf("UpgradeRefused", "the config that %s runs has %s, which Talos %s refuses", m.Metadata.Name, plural.List(refused, 3), to).
		With(remedy.Edit("remove that in a commit that keeps Talos %s", seen.TalosVersion))
}

// liveChangeFirst returns why the upgrade of the queue's first role waits for the config rollout, or "".
// It does not wait for a change that has failed, because that may need the new version.
func liveChangeFirst(d *steps.Decision, queue []*schema.TalosMachine) string {
	tooEarly := func(m *schema.TalosMachine) bool { // The rollout would not leave these machines out.
		seen, _ := d.In.Observed(m.Metadata.Name)
		return seen.Config.Wanted != seen.Config.Active && (awaitsKubernetes(seen) || seen.Config.EtcdChanges)
	}
	if canary.FailedElsewhere(d.Next, "") != "" || slices.ContainsFunc(d.In.Cluster.Machines, tooEarly) {
		return ""
	}
	for _, m := range queue {
		name := m.Metadata.Name
		seen, _ := d.In.Observed(name)
		if m.Spec.Role != queue[0].Spec.Role || timingOf(d, name) != beforeUpgrade || steps.HasStaged(seen) {
			continue
		}
		// Only a correction gets here during a hold, and it must not wait for a machine that is held.
		if admit.Ask(d, admit.Request{Step: admit.StagedConfig, Machine: name}).Admitted() {
			return fmt.Sprintf("%s first gets its config change, in try mode", name)
		}
	}
	return ""
}

// unsettledForInstall is unsettled, but accepts a config that Ichor has staged and the install may boot or replace.
func unsettledForInstall(d *steps.Decision, m *schema.TalosMachine, signed bool) diag.Message {
	name := m.Metadata.Name
	seen, _ := d.In.Observed(name)
	if memory := d.Next.Machines[name]; memory.StagedDigest != "" && memory.StagedDigest == seen.Config.Persistent {
		if digest, _ := configToStage(d, m, signed); digest != "" || StagedForInstall(d, name) {
			return diag.None
		}
	}
	return unsettled(d.Next, name, seen)
}

// StagedForInstall reports whether a machine has an install and its config, and has yet to boot them.
func StagedForInstall(d *steps.Decision, name string) bool {
	memory, n := d.Next.Machines[name], d.Next.FlightOf(name).Node
	if memory.StagedDigest == "" || memory.InstalledOn == "" {
		return false
	}
	if n == nil || n.Installs == 0 {
		return memory.DefaultEntry != nil && memory.DefaultEntry.Image != ""
	}
	return phaseOf(n) != installFailed || n.Phase != clusterstate.UpgradeInstalling
}

// NeedsImageFirst reports whether the config in Git was written for an image that the machine does not run.
func NeedsImageFirst(d *steps.Decision, name string) bool {
	seen, _ := d.In.Observed(name)
	if seen.Config.Wanted == seen.Config.Active || seen.Config.OnlyInstaller || seen.Config.OnlyInstallOptions {
		return false
	}
	if admit.Returns(d, name) {
		return false // The machine has run it on this image.
	}
	return core.ChangesContents(d.Next.Machines[name], seen) && !core.RollingBack(d.Next) && !d.Etcd.ReadOnly()
}
