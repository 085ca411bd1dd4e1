package upgrade

import (
	"fmt"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/render"
)

// A machine that is left alone loses its flight, so that the others can continue. An install cannot be
// taken back, so the machine's record keeps it until the next boot.

// setAside ends the upgrade of a machine that must be left alone.
func (n node) setAside() steps.Result {
	memory := n.Next.Machines[n.Machine]
	staying := memory != nil && !memory.Removed && core.Removing(n.Next, n.Machine) == nil
	if staying && memory.DefaultEntry != nil && !memory.DefaultEntry.Incomplete && memory.InstalledOn != "" {
		memory.DefaultEntry.Image = n.Image
	}
	if staying {
		n.recordFailedEntry()
	}
	return n.end()
}

// awaitsBoot reports whether a machine was set aside between its install and its reboot.
func awaitsBoot(memory *clusterstate.MachineState) bool {
	return memory.DefaultEntry != nil && memory.DefaultEntry.Image != "" && memory.InstalledOn != "" && !memory.Removed
}

// resumeInstalled reboots a machine whose install Git no longer declares. Otherwise an unrelated
// reboot would start that version, and take the blame for it. The queue finishes any other install.
func resumeInstalled(d *steps.Decision) steps.Result {
	for _, m := range d.In.Cluster.Machines {
		name := m.Metadata.Name
		memory := d.Next.Machines[name]
		seen, _ := d.In.Observed(name)
		if !awaitsBoot(memory) || !d.Excluded(m).None() {
			continue
		}
		entry := memory.DefaultEntry
		retargeted := core.ImagesCompared(seen) && seen.Config.Installer.Image != entry.Image
		if !retargeted {
			continue
		}
		if v := askTalos(d, admit.InstalledTalos, m, nil); !v.Admitted() {
			return waiting(v.Message)
		}
		if !d.In.Job(*action(d, core.ActAwaitInstaller, name, render.Talos, entry.Image)).Done {
			return working("waiting for the previous installer on %s", name)
		}
		if core.IsControlPlane(m) { // The snapshot from before the install may be days old.
			if r := snapshot(d, string(clusterstate.StageTalos)); !r.None() {
				return r
			}
		}
		n := &clusterstate.NodeUpgrade{Machine: name, Image: entry.Image, Version: entry.Version, Schematic: entry.Schematic,
			Phase: clusterstate.UpgradeInstalled, Since: d.In.Timestamp(), BootID: memory.InstalledOn, Installs: 1, Config: memory.StagedDigest}
		if n.Config != "" {
			n.NeedsConfig = render.Installer{Schematic: n.Schematic}.SameSchematic(seen.Installation) != fact.Yes || len(refusedSettings(seen, n.Version)) > 0
		}
		setNode(d.Next, name, n)
		enterStage(d.Next.Upgrade, clusterstate.StageTalos, 1)
		return node{Decision: d, NodeUpgrade: n}.advance()
	}
	return steps.Result{}
}

// installedMessage warns of the version that a machine which was set aside boots next, or is "".
func installedMessage(d *steps.Decision, name string) string {
	if memory := d.Next.Machines[name]; awaitsBoot(memory) && d.Next.FlightOf(name).Node == nil {
		return fmt.Sprintf("Talos %s is installed and starts at the next boot", memory.DefaultEntry.Version)
	}
	return ""
}
