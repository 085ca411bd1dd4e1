package upgrade

import (
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// A revert, a correction or an acceptance ends an upgrade, but its machine may still run the image that has
// failed. Ichor installs nothing on a failing machine by itself, so a person takes that step.

// recordFailedEntry notes an upgrade that ends after its reboot, before the machine is healthy.
func (n node) recordFailedEntry() {
	if n.phase() == booting || n.phase() == bootFailed {
		n.Next.Machines[n.Machine].FailedEntry = &clusterstate.BootEntry{Version: n.Version, Schematic: n.Schematic, Image: n.Image}
	}
}

func trackFailedEntry(memory *clusterstate.MachineState, seen core.Seen) {
	if memory.FailedEntry == nil {
		return
	}
	rebooted := core.ImagesCompared(seen) && seen.BootID != "" && seen.BootID != memory.InstalledOn
	resolved := core.RunsReady(seen) || !core.RunsEntry(seen, memory.FailedEntry)
	if rebooted && resolved || seen.Mode == talos.ModeMaintenance {
		memory.FailedEntry = nil
	}
}

// LeaveFailedImage returns how a machine leaves a failed image, or no remedy.
func LeaveFailedImage(d *steps.Decision, name string) remedy.Remedy {
	memory, flight := d.Next.Machines[name], d.Next.FlightOf(name)
	seen, _ := d.In.Observed(name)
	switch {
	case memory.FailedEntry == nil, flight.Node != nil, flight.Rollback != nil:
		return remedy.Remedy{}
	case core.TalosAhead(seen):
		return core.Upgrade(name).Flag("--allow-downgrade")
	case NeedsInstall(seen, memory.Upgrade):
		return core.Upgrade(name)
	case seen.Config.Installer.Image == memory.FailedEntry.Image:
		return remedy.Revert.As("revert the commit that introduced %s", memory.FailedEntry.Image).Then(core.Upgrade(name).Flag("--allow-downgrade"))
	}
	return remedy.Remedy{}
}

// awaitSignedRepair stops the queue at a machine that only an operation can upgrade.
func awaitSignedRepair(d *steps.Decision, queue []*schema.TalosMachine) steps.Result {
	for _, m := range queue {
		name := m.Metadata.Name
		install := LeaveFailedImage(d, name)
		configMayRepair := steps.BeingChanged(d.Next, name)
		if len(install.Steps) == 0 || configMayRepair || !core.NeedsRepair(d.In, d.Next, name) {
			continue
		}
		d.Verdicts[name] = core.Verdictf("UpgradeStopped", "%s still runs %s and is not Ready (%s); Ichor upgrades no failing machine by itself",
			name, d.Next.Machines[name].FailedEntry.Image, core.Unhealthy(d.In, d.Next, name)).With(install)
		return steps.Result{Verdict: d.Verdicts[name]}
	}
	return steps.Result{}
}
