package soak

import (
	"slices"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/model"
)

// sighting is one process's view of one machine.
type sighting struct {
	p *process
	m *model.Machine
}

// observed enforces that a fresh observation never reports Ready while the model is not. It is
// called at each observation with the agent's report, so it also sees passes that write nothing.
func (o *monitor) observed(p *process, m *model.Machine, report reconcile.Report) {
	key, why := sighting{p, m}, m.NotReady()
	byNode := why == "" && m.Node != nil && m.Node.Ready != fact.Yes
	if byNode {
		why = "its Node is not Ready"
	}
	if why == "" {
		delete(o.notReadyAt, key)
		return
	}
	for _, c := range report.Clusters {
		if c.Name != m.Cluster.Name {
			continue
		}
		if byNode && c.State != nil && c.State.Machines[m.Name] != nil && hasCondition(c.State, m.Name, "NodeUnchecked") {
			delete(o.notReadyAt, key) // The status says that it does not cover the Node.
			return
		}
		first, known := o.notReadyAt[key]
		if !known {
			o.notReadyAt[key] = c.Passes.Count
		}
		// The pass that was running at the first sighting may have decided before it.
		if !known || c.Passes.Count < first+2 || c.Blocked || c.State == nil {
			return
		}
		if said := c.State.Machines[m.Name]; said != nil && said.UUID == m.UUID && readout.Of(said.Ready).Status {
			o.violate(ruleFalseReady, "%s reports %s/%s Ready after a fresh observation, and %s", p.id, m.Cluster.Name, m.Name, why)
		}
	}
}

func hasCondition(state *clusterstate.State, machine, kind string) bool {
	return slices.ContainsFunc(readout.All(state.Machines[machine].Conditions), func(c clusterstate.Condition) bool { return c.Type == kind })
}
