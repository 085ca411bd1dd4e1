package decide

import (
	"maps"
	"slices"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/kernelsettings"
)

// trackKernel keeps a baseline of each machine's kernel settings from the first call of a change until
// they have survived it. A staged config counts, because any boot applies it.
func trackKernel(d *steps.Decision) {
	for name, memory := range d.Next.Machines {
		if memory.Kernel == nil {
			continue
		}
		m, seen := d.In.Cluster.Machine(name), d.In.Seen[name]
		open := d.Next.FlightOf(name) != (clusterstate.Flight{}) || steps.BeingChanged(d.Next, name) || memory.StagedDigest != "" ||
			seen.Active == nil || len(core.KernelProblems(d.In, memory.Kernel, seen)) > 0
		if m == nil || !d.Excluded(m).None() || seen.Mode == talos.ModeMaintenance || !open {
			memory.Kernel = nil
		}
	}
	for _, a := range d.Plan.Actions {
		seen, memory := d.In.Seen[a.Machine], d.Next.Machines[a.Machine]
		declares := seen.Kernel != nil && (len(seen.Kernel) > 0 || seen.Config.DeclaresKernel)
		if declares && memory.Kernel == nil && (a.Kind == core.ActStage || steps.ChangesMachine(d, a)) {
			memory.Kernel = kernelBaselineOf(seen)
		}
	}
}

// kernelBaselineOf returns the state of a machine's settings.
func kernelBaselineOf(seen core.Seen) *clusterstate.KernelBaseline {
	b := &clusterstate.KernelBaseline{}
	for _, name := range slices.Sorted(maps.Keys(seen.Kernel)) {
		if seen.Kernel[name] != fact.Yes {
			b.Failed = append(b.Failed, core.StoredSetting(name))
		} else if kernelsettings.IsModule(name) {
			b.Loaded = append(b.Loaded, core.StoredSetting(name))
		}
	}
	return b
}
