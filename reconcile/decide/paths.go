package decide

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// trackPaths keeps the paths that worked before a machine's change until they have survived it, or
// the change is undone and the machine is healthy again. A further change in between adds to them.
func trackPaths(d *steps.Decision) {
	for name, memory := range d.Next.Machines {
		noteUntested(d, name)
		if !memory.Paths.IsZero() && !needsPaths(d, name) {
			memory.Paths = clusterstate.PathBaseline{}
			memory.UntestedPaths = nil
		}
	}
	for _, a := range d.Plan.Actions {
		if d.In.Outside() == nil || !core.RecordsPaths(d.In, a) || undoes(d, a.Machine) {
			continue
		}
		memory := d.Next.Machines[a.Machine]
		config := cmp.Or(memory.Paths.Config, d.In.Seen[a.Machine].Config.Active)
		working := core.WorkingPaths(d.In, d.Next, a, slices.Clone(memory.Paths.Working))
		memory.UntestedPaths = core.UntestedPaths(d.In, a.Machine, working, memory.UntestedPaths)
		memory.Paths = clusterstate.PathBaseline{}
		if len(working)+len(memory.UntestedPaths) > 0 {
			memory.Paths = clusterstate.PathBaseline{Config: config, Working: append([]string(nil), working...)}
		}
	}
}

// noteUntested keeps the condition that names the untested paths of a machine's change. It outlasts
// the change, and ends with the next commit after a success, whose outcome must not repeat it.
func noteUntested(d *steps.Decision, name string) {
	memory := d.Next.Machines[name]
	active := d.In.Seen[name].Config.Active
	if memory.Paths.IsZero() || active == "" {
		if d.In.Previous() != nil && core.WasReady(d.In.State) {
			memory.Conditions.Drop(core.ConditionPathUntested)
		}
		return
	}
	if bootedByItself(d, name) {
		memory.UntestedPaths = core.UntestedByBoot(memory)
	}
	untested := core.DescribeUntested(d.In, d.Next, name)
	if untested == diag.None || active == memory.Paths.Config {
		memory.Conditions.Drop(core.ConditionPathUntested)
		return
	}
	core.RaiseCondition(d.In, memory, core.ConditionPathUntested, untested)
}

// bootedByItself reports whether a machine has just booted its staged config without a call from Ichor.
func bootedByItself(d *steps.Decision, name string) bool {
	booted := d.In.Record(name).StagedDigest == d.In.Seen[name].Config.Active
	return booted && d.In.State.FlightOf(name).Intent == nil
}

// undoes reports whether a machine returns to its config from before a change that has not
// succeeded. It may then lose a path that only this change has opened.
func undoes(d *steps.Decision, name string) bool {
	return d.Next.FlightOf(name).Rollback != nil || trial.Reverts(d, name)
}

func needsPaths(d *steps.Decision, name string) bool {
	m, memory, seen := d.In.Cluster.Machine(name), d.Next.Machines[name], d.In.Seen[name]
	switch {
	case m == nil || memory.Removed || seen.Mode == talos.ModeMaintenance:
		return false
	case seen.Config.Active == "":
		return true
	case seen.Config.Active == memory.Paths.Config:
		return d.Next.FlightOf(name) != (clusterstate.Flight{}) || memory.StagedDigest != "" || core.Unhealthy(d.In, d.Next, name) != ""
	case !d.Excluded(m).None():
		return false
	}
	return core.Trying(d.Next, name) || core.Unhealthy(d.In, d.Next, name) != "" || !core.PathsSurvived(d.In, name)
}
