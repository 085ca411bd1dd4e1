package plan

import (
	"slices"

	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/talos"
)

// omitAdditions treats running machines as unchanged if adopting them only applies Ichor's own
// additions, and reports that in a note.
func (c *clusterPlan) omitAdditions(in *reconcile.Input) {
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
		if same, _ := talos.Equivalent(seen.Active, desired.Config, m.Spec.Host()); same {
			view.Wanted, view.Diff = view.Active, ""
			in.Seen[name], names = seen, append(names, name)
		}
	}
	if len(names) > 0 {
		slices.Sort(names)
		c.note("the agent will adopt %s without a reboot, adding only its node annotation and each machine's address in machine.certSANs", list(names))
	}
}
