package plan

import (
	"slices"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/decide"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/talos/render"
)

// omitAdditions treats running machines as unchanged if adopting them only applies Ichor's own
// additions, and reports that in a note.
func (c *clusterPlan) omitAdditions(in *core.Input) {
	var names []string
	for _, m := range in.Cluster.Machines {
		name := m.Metadata.Name
		seen := in.Seen[name]
		view, record := &seen.Config, in.State.Machines[name]
		if !view.BareSame || view.Owner != "" || view.NeedsReboot || record != nil && record.Managed {
			continue
		}
		desired, err := c.after.compare.Desired(m, seen.Observation)
		if err != nil {
			continue
		}
		if same, _ := render.Equivalent(seen.Active, desired.Config, m.Spec.Host()); same {
			view.Wanted, view.Diff = view.Active, ""
			in.Seen[name], names = seen, append(names, name)
		}
	}
	if len(names) > 0 && !in.Cluster.Object.Spec.Observes() && decide.ContainerVerdict(in).None() {
		slices.Sort(names)
		c.note("Ichor will adopt %s without a reboot, adding only its node annotation and each machine's address in machine.certSANs", list(names))
	}
}

// noteMode describes observe mode, and what its end starts.
func (c *clusterPlan) noteMode(in core.Input) {
	was := c.state != nil && c.state.Observing || c.state == nil && c.hasBase && c.before.cluster.Object.Spec.Observes()
	refusal := decide.ContainerVerdict(&in)
	switch is := in.Cluster.Object.Spec.Observes(); {
	case is:
		c.note("the cluster is in observe mode: Ichor reports differences and takes backups, but changes no machine")
	case !refusal.None():
		c.note("the commit will fail: %s", display.Text(refusal.Message))
	case was && c.options.Look != nil:
		c.out.TakesControl = true
	case was:
		c.out.TakesControl = true
		c.note("Ichor adopts the machines that match Git, and leaves the others until you run 'ichor cluster adopt %s'", c.name)
		c.note("machines that it managed before get all config changes and upgrades that were committed in observe mode, and manual changes are undone")
		c.note("only the machines know which applies: run 'ichor plan --live' with --state for every step")
	}
}
