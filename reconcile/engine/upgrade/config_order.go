package upgrade

import (
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/canary"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/health"
)

// The upgrade and the config rollout take turns in each decision. This file keeps the rollout from
// overtaking an upgrade that only waits, which would run a combination that the plan did not show.

// HoldsConfig returns why the config rollout must leave a machine's change to the upgrade, or diag.None.
func HoldsConfig(d *steps.Decision, name string) diag.Message {
	seen, _ := d.In.Observed(name)
	if d.Next.Upgrade == nil && !core.TalosAhead(seen) && !hasComponent(seen, ahead) {
		return diag.None
	}
	if why := needsItsImage(d, name, seen); why != diag.None || admit.Returns(d, name) {
		return why
	}
	if why := awaitsImage(d, name, seen); why != diag.None {
		return why
	}
	if core.RollingBack(d.Next) || d.Etcd.ReadOnly() || core.NeedsRepair(d.In, d.Next, name) {
		return diag.None // The config may be a repair.
	}
	if stopped := stoppedWithConfig(d.Next, name); stopped != "" {
		return diag.Newf("the upgrade has stopped at %s, which booted with the change", stopped)
	}
	if d.Results[activity.Upgrade].NeedsConfig {
		return diag.None
	}
	if request := d.Next.Machines[name].Upgrade; request != nil && NeedsInstall(seen, request) {
		if NeedsImageFirst(d, name) {
			return diag.New("it is staged with its upgrade").With(core.Upgrade(name).When("to start that now"))
		}
		if timingOf(d, name) != afterUpgrade {
			return diag.None
		}
	}
	return followsKubernetes(d, name, seen)
}

// ObjectionToStaged returns why an upgrade needs a machine to lose its staged config, or diag.None.
func ObjectionToStaged(d *steps.Decision, name string) diag.Message {
	switch {
	case NeedsImageFirst(d, name):
		return diag.New("it is meant for another image")
	case HoldsConfig(d, name) == diag.None:
		return diag.None
	case hasFailedInstall(d.Next, name):
		return diag.New("the install of its image has failed")
	case d.Next.FlightOf(name).Node == nil: // As a canary, it would hold the machines that are upgraded before it.
		return diag.New("it waits for the machine's upgrade")
	}
	return diag.None
}

// needsItsImage holds a config that must not run on the current image, even as a repair.
func needsItsImage(d *steps.Decision, name string, seen core.Seen) diag.Message {
	if StagedForInstall(d, name) {
		return diag.New("it takes effect when the machine boots its new image")
	}
	if !NeedsImageFirst(d, name) {
		return diag.None
	}
	if core.DropsExtensions(d.Next.Machines[name], seen) {
		return diag.New("it is meant for an image without the machine's extensions").With(
			remedy.Edit("declare a schematic file with only 'customization: {}'").When("to drop them"),
			remedy.Run("ichor node upgrade %s", name).When("if the machine is not Ready after that"),
		)
	}
	if !seen.Config.NeedsReboot && !core.ReturnsToImage(d.Next.Machines[name], seen) {
		return diag.None // It may be a repair, and try mode would undo it.
	}
	if failed := failedUpgrades(d.Next); len(failed) > 0 && !slices.Contains(failed, name) {
		return diag.Newf("it boots only with the image in Git, and the upgrade of %s has failed", failed[0])
	}
	command := remedy.Run("ichor node upgrade %s", name)
	if core.TalosAhead(seen) {
		command = command.Flag("--allow-downgrade")
	}
	return diag.New("it boots only with the image in Git").With(command.When("to install both now"), keepImage(d.Next.Machines[name]))
}

// keepImage is the remedy that separates a config from the image in Git, unless the machine's own image has failed.
func keepImage(memory *clusterstate.MachineState) remedy.Remedy {
	if memory.FailedEntry != nil {
		return remedy.Remedy{}
	}
	return remedy.Edit("declare the image that the machine runs").When("to apply the config alone")
}

// bootsWithImage reports whether a machine has a config change that needs a reboot, and awaits an install.
func bootsWithImage(d *steps.Decision, name string) bool {
	seen, _ := d.In.Observed(name)
	request := d.Next.Machines[name].Upgrade
	awaitsInstall := request != nil && NeedsInstall(seen, request)
	return awaitsInstall && seen.Config.NeedsReboot && !d.Etcd.ReadOnly() // No upgrade runs until a config has ended an etcd alarm.
}

// awaitsImage keeps a config that needs a reboot from going ahead of its image, even on a failing machine.
func awaitsImage(d *steps.Decision, name string, seen core.Seen) diag.Message {
	if !bootsWithImage(d, name) {
		return diag.None
	}
	if mayEndReportedHold(d, name) || d.Next.FlightOf(name).Component != nil {
		return diag.None // The install waits for a hold or a Kubernetes step, which this config may end.
	}
	alone := keepImage(d.Next.Machines[name])
	postponed := admit.Postponement(d, admit.Talos) != diag.None && d.Next.FlightOf(name).Node == nil
	switch {
	case postponed && seen.Config.Persistent == seen.Config.Wanted:
		return diag.None // It was staged before the commit of the image.
	case postponed && d.Upgrade.None():
		return diag.New("it is staged with its upgrade").With(core.Upgrade(name).When("to start that now"))
	case core.NeedsRepair(d.In, d.Next, name): // Ichor upgrades no failing machine by itself.
		return diag.New("it boots with the machine's upgrade").With(core.Upgrade(name).When("to install both now"), alone)
	}
	return diag.New("it boots with the machine's upgrade").With(alone)
}

// failedUpgrades returns the machines whose upgrade has stopped or has damaged their workloads.
func failedUpgrades(s *clusterstate.State) (names []string) {
	for _, f := range core.Upgrades(s) {
		if f.Node != nil && f.Node.Stopped != diag.None {
			names = append(names, f.Node.Machine)
		}
	}
	for _, f := range trial.Holding(s.Trial) {
		upgraded := slices.ContainsFunc(f.Parts, func(p clusterstate.Part) bool { return p.Kind == clusterstate.PartTalos })
		if upgraded && f.Phase.Reported() {
			names = append(names, f.Machine)
		}
	}
	return names
}

// stoppedWithConfig returns another machine whose upgrade has stopped after it booted an untested config, or "".
func stoppedWithConfig(s *clusterstate.State, name string) string {
	for _, f := range core.Upgrades(s) {
		n := f.Node
		if n == nil || n.Machine == name || n.Config == "" {
			continue
		}
		if n.Phase == clusterstate.UpgradeReboot && n.Stopped != diag.None && canary.Is(s, n.Machine) {
			return n.Machine
		}
	}
	return ""
}

// followsKubernetes holds the config of a machine whose Kubernetes upgrade has only been interrupted. During
// a long wait, a config goes ahead unless it may have flags for the next version.
func followsKubernetes(d *steps.Decision, name string, seen core.Seen) diag.Message {
	u := d.Next.Upgrade
	if u == nil || !u.Kubernetes || u.Order == clusterstate.ConfigFirst {
		return diag.None
	}
	if !hasComponent(seen, behind) || mayRepairWorkloads(d, name) {
		return diag.None
	}
	follows := underWay(d) && (awaitsKubernetes(seen) || interrupted(d))
	if d.Results[activity.Upgrade].Reason == reasonPullFailed {
		follows = awaitsKubernetes(seen) || seen.Config.NeedsReboot
	}
	if !follows {
		return diag.None
	}
	return diag.New("it follows the Kubernetes upgrade").With(remedy.Edit("declare the version that the machine runs").When("to apply it first"))
}

// mayEndReportedHold ignores pods that have only just failed, because they may be starting after a boot.
func mayEndReportedHold(d *steps.Decision, name string) bool {
	reported := slices.ContainsFunc(trial.Holding(d.Next.Trial), func(f clusterstate.Finding) bool { return f.Phase.Reported() })
	return reported && mayRepairWorkloads(d, name)
}

func mayRepairWorkloads(d *steps.Decision, name string) bool {
	return trial.MayRepair(d, name, trial.ConfigPart)
}

// underWay is false for an upgrade that is postponed or cannot start, which a plan shows.
func underWay(d *steps.Decision) bool {
	r := d.Results[activity.Upgrade]
	return len(core.Upgrades(d.Next)) > 0 || !r.None() && !Failed(r)
}

// interrupted reports whether the upgrade may be waiting for something that usually ends within minutes.
func interrupted(d *steps.Decision) bool {
	if d.Next.Revision.Problem != diag.None {
		return true
	}
	return slices.ContainsFunc(d.Wanted, func(name string) bool { return core.RecentlyUnhealthy(d.In, d.Next, name) })
}

// hasFailedInstall reports whether a machine's upgrade has stopped at its install.
func hasFailedInstall(s *clusterstate.State, name string) bool {
	n := s.FlightOf(name).Node
	return n != nil && phaseOf(n) == installFailed
}

// stepNeedsConfig reports whether a Kubernetes step fails on a machine whose config Git has replaced.
func stepNeedsConfig(d *steps.Decision, c *clusterstate.ComponentUpgrade, seen core.Seen) bool {
	if seen.Config.Active == "" || seen.Config.Wanted == "" || seen.Config.WantedSettings == seen.Config.ActiveSettings {
		return false
	}
	failsForLong := core.NeedsRepair(d.In, d.Next, c.Machine)
	return slices.ContainsFunc(core.Problems(seen), func(p health.Problem) bool {
		if p.Component == health.APIServer && c.Stopped == diag.None {
			return p.CrashLoop // It can take two minutes to restart.
		}
		// The other components exit whenever their API server restarts.
		return failsForLong && (c.Stopped != diag.None || !core.Problems(seen).Has(health.APIServer))
	})
}

// awaitsNewerConfig reports whether a machine keeps failing after its boot, and Git has replaced its config.
func (n node) awaitsNewerConfig() bool {
	view := n.seen().Config
	if view.Wanted == "" || view.WantedSettings == view.ActiveSettings {
		return false
	}
	fails := core.NeedsRepair(n.In, n.Next, n.Machine) && !core.Booting(n.In, n.Next, n.Machine)
	return n.booted() && fails
}
