package decide

import (
	"slices"
	"strings"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// trackPaths keeps the paths that worked before a machine's change until they have survived it, or
// the change is undone. A further change in between adds to them.
func trackPaths(d *steps.Decision) {
	for name, memory := range d.Next.Machines {
		if memory.Paths.Working != "" && !needsPaths(d, name) {
			memory.Paths = statefile.PathBaseline{}
		}
	}
	for _, a := range d.Plan.Actions {
		if a.Kind != core.ActTry && a.Kind != core.ActStage {
			continue
		}
		memory, active := d.Next.Machines[a.Machine], d.In.Seen[a.Machine].Config.Active
		if memory.Paths.Working == "" || memory.Paths.Config == active {
			memory.Paths = statefile.PathBaseline{Config: active}
		}
		working := append(strings.Fields(memory.Paths.Working), core.WorkingPaths(d.In, a)...)
		slices.Sort(working)
		memory.Paths.Working = strings.Join(slices.Compact(working), " ")
		if len(working) == 0 {
			memory.Paths = statefile.PathBaseline{}
		}
	}
}

func needsPaths(d *steps.Decision, name string) bool {
	m, memory, seen := d.In.Cluster.Machine(name), d.Next.Machines[name], d.In.Seen[name]
	switch {
	case m == nil || !d.Excluded(m).None() || seen.Mode == talos.ModeMaintenance:
		return false
	case seen.Config.Active == "":
		return true
	case seen.Config.Active == memory.Paths.Config:
		return core.FlightOf(d.Next, name) != (statefile.Flight{}) || memory.StagedDigest != ""
	}
	return core.Trying(d.Next, name) || core.Unhealthy(d.In, d.Next, name) != "" || !core.PathsSurvived(d.In, name)
}
