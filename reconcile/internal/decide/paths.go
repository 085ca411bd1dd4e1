package decide

import (
	"cmp"
	"strings"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/reconcile/internal/trial"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// trackPaths keeps the paths that worked before a machine's change until they have survived it, or
// the change is undone and the machine is healthy again. A further change in between adds to them.
func trackPaths(d *steps.Decision) {
	for name, memory := range d.Next.Machines {
		if memory.Paths.Working != "" && !needsPaths(d, name) {
			memory.Paths = statefile.PathBaseline{}
		}
	}
	for _, a := range d.Plan.Actions {
		if d.In.Outside() == nil || !core.RecordsPaths(d.In, a) || undoes(d, a.Machine) {
			continue
		}
		memory := d.Next.Machines[a.Machine]
		config := cmp.Or(memory.Paths.Config, d.In.Seen[a.Machine].Config.Active)
		working := core.WorkingPaths(d.In, d.Next, a, strings.Fields(memory.Paths.Working))
		memory.Paths = statefile.PathBaseline{}
		if len(working) > 0 {
			memory.Paths = statefile.PathBaseline{Config: config, Working: strings.Join(working, " ")}
		}
	}
}

// undoes reports whether a machine returns to its config from before a change that has not
// succeeded. It may then lose a path that only this change has opened.
func undoes(d *steps.Decision, name string) bool {
	return core.FlightOf(d.Next, name).Rollback != nil || trial.Reverts(d, name)
}

func needsPaths(d *steps.Decision, name string) bool {
	m, memory, seen := d.In.Cluster.Machine(name), d.Next.Machines[name], d.In.Seen[name]
	switch {
	case m == nil || memory.Removed || seen.Mode == talos.ModeMaintenance:
		return false
	case seen.Config.Active == "":
		return true
	case seen.Config.Active == memory.Paths.Config:
		return core.FlightOf(d.Next, name) != (statefile.Flight{}) || memory.StagedDigest != "" || core.Unhealthy(d.In, d.Next, name) != ""
	case !d.Excluded(m).None():
		return false
	}
	return core.Trying(d.Next, name) || core.Unhealthy(d.In, d.Next, name) != "" || !core.PathsSurvived(d.In, name)
}
