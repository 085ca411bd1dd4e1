package upgrade

import (
	"cmp"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installation"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/render"
)

// DeclaredInstall describes a machine's next install, if it has the config in Git by then.
func DeclaredInstall(in *core.Input, m *schema.TalosMachine, seen core.Seen) installation.Install {
	next := installation.Next(in.Cluster.Object, m, seen.Observation, seen.Config.Installer)
	if seen.Mode == talos.ModeConfigured {
		next.Original = in.Record(m.Metadata.Name).BeforeUpgrade.Platform
		next.Returns = core.ReturnsToImage(in.Record(m.Metadata.Name), seen)
	}
	return next
}

// installNow describes an install that starts now, and therefore reads the machine's active config.
func installNow(in *core.Input, m *schema.TalosMachine, seen core.Seen) installation.Install {
	next := DeclaredInstall(in, m, seen)
	if seen.Active != nil && seen.Config.Active != seen.Config.Wanted {
		next.Options = render.InstallOptionsOf(seen.Active)
	}
	return next
}

// LossObjection holds a first install or an upgrade that would lose something that the machine boots with.
func LossObjection(in *core.Input, m *schema.TalosMachine, seen core.Seen) core.Verdict {
	losses := installNow(in, m, seen).Losses()
	if len(losses) == 0 {
		return core.Verdict{}
	}
	message := losses[0].Diagnose(m.Metadata.Name)
	switch losses[0].Of {
	case installation.Platform:
		return core.Verdict{Reason: "WouldChangePlatform", Message: message}
	case installation.Overlay:
		return core.Verdict{Reason: "WouldLoseOverlay", Message: message}
	case installation.KernelArgs:
		return core.Verdict{Reason: "WouldLoseKernelArguments", Message: message}
	case installation.SecureBoot:
		return core.Verdict{Reason: "WouldLoseSecureBoot", Message: message}
	default:
		return core.Verdict{Reason: "WouldLoseExtensions", Message: message}
	}
}

// recordIdentity notes what a machine must still show after its install. It keeps the record of an
// earlier attempt, whose result must not pass for the original.
func recordIdentity(d *steps.Decision, m *schema.TalosMachine, seen core.Seen) {
	before := &d.Next.Machines[m.Metadata.Name].BeforeUpgrade
	result := installNow(d.In, m, seen).Result()
	staysMetal := seen.Installation.Platform == imagename.Metal && result.Platform == imagename.Metal && result.Boot.Known
	if !staysMetal {
		before.Platform = cmp.Or(before.Platform, seen.Installation.Platform)
	}
	if !declaresHostname(m, seen) {
		before.Hostname = cmp.Or(before.Hostname, seen.Hostname)
	}
}

// recordSchematic notes the schematic that a machine leaves, so that a later revert is known to be a return.
// An image that has failed, or whose workloads are still being checked, is nothing to return to.
func recordSchematic(d *steps.Decision, name string, seen core.Seen) {
	onTrial := d.Next.Trial != nil && trial.SentImage(d.Next.Trial, name)
	if onTrial || !core.RunsReady(seen) {
		return
	}
	memory := d.Next.Machines[name]
	running := core.RunningSchematic(seen.Installation)
	switch {
	case core.ReturnsToImage(memory, seen) && running != memory.PreviousSchematic: // The return must pass until it has happened.
	case running == seen.Config.Installer.Schematic:
		memory.PreviousSchematic = ""
	default:
		memory.PreviousSchematic = running
	}
}

// trackIdentity forgets the record once no install is under way, and the machine matches it.
func trackIdentity(d *steps.Decision, m *schema.TalosMachine, seen core.Seen) {
	name := m.Metadata.Name
	memory := d.Next.Machines[name]
	if memory.BeforeUpgrade == (clusterstate.BootIdentity{}) || !core.ImagesCompared(seen) {
		return
	}
	installing := d.Next.FlightOf(name).Node != nil || memory.InstalledOn != ""
	if !installing && deviation(d, name) == diag.None {
		memory.BeforeUpgrade = clusterstate.BootIdentity{}
	}
}

func declaresHostname(m *schema.TalosMachine, seen core.Seen) bool {
	return m.Spec.Hostname != "" || render.NodeName(seen.Active) != ""
}

// deviation says how an upgrade has changed a machine's platform or hostname unasked, or returns diag.None.
func deviation(d *steps.Decision, name string) diag.Message {
	seen, _ := d.In.Observed(name)
	before := d.Next.Machines[name].BeforeUpgrade
	if platform := seen.Installation.Platform; before.Platform != "" && platform != before.Platform {
		if installation.Platform.AllowedBy(d.In.Cluster.Object) {
			return diag.None // That includes the hostname of the new platform.
		}
		return diag.Newf("%s came back on the platform %s instead of %s", name, platform, before.Platform).With(
			remedy.Edit("annotate the cluster with %s", installation.Platform.Annotation()).When("to accept that"),
			remedy.Edit("declare an installer for %s", before.Platform).Then(remedy.Run("ichor node upgrade %s", name)).When("to go back"),
		)
	}
	if before.Hostname != "" && seen.Hostname != before.Hostname && !declaresHostname(d.In.Cluster.Machine(name), seen) {
		return diag.Newf("%s came back with the hostname %s instead of %s, and so as another Node", name, seen.Hostname, before.Hostname).
			With(remedy.Edit("set spec.hostname of every machine to the name that it should keep"))
	}
	return diag.None
}
