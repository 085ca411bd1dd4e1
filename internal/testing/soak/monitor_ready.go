package soak

import (
	"ichor.maesh.dev/internal/testing/model"
	"ichor.maesh.dev/reconcile"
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
	if why == "" {
		delete(o.notReadyAt, key)
		return
	}
	for _, c := range report.Clusters {
		if c.Name != m.Cluster.Name {
			continue
		}
		first, known := o.notReadyAt[key]
		if !known {
			o.notReadyAt[key] = c.Passes.Count
		}
		// The pass that was running at the first sighting may have decided before it.
		if !known || c.Passes.Count < first+2 || c.Blocked || c.State == nil {
			return
		}
		if said := c.State.Machines[m.Name]; said != nil && said.Ready.Status {
			o.breach("%s reports %s/%s Ready after a fresh observation, and %s", p.id, m.Cluster.Name, m.Name, why)
		}
	}
}
