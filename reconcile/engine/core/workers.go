package core

import (
	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/schema"
)

// Unavailable reports whether a machine cannot run pods or, before a drain, take new ones.
func Unavailable(in *Input, m *schema.TalosMachine, drain bool) bool {
	seen, ok := in.Observed(m.Metadata.Name)
	return !ok || !RunsReady(seen) || drain && seen.Unschedulable == fact.Yes
}

// AsideWorkers holds the totals of the workers that a forecast has set aside.
//
// Every decision examines every machine, so forecasting a rollout would take quadratic time. A
// forecast instead decides on the control planes, the next workers and any machine that may need
// work, and only counts the rest. The result is the same, because a decision that does nothing on
// the subset is repeated with all machines.
type AsideWorkers struct {
	Approved, Down, DownOrCordoned int
	TakesPods                      bool
	takingPods                     int
}

// Add adds a worker to the totals.
func (c *AsideWorkers) Add(in *Input, m *schema.TalosMachine) { c.count(in, m, 1) }

// Remove undoes Add. The worker's record and observation must be unchanged.
func (c *AsideWorkers) Remove(in *Input, m *schema.TalosMachine) { c.count(in, m, -1) }

func (c *AsideWorkers) count(in *Input, m *schema.TalosMachine, delta int) {
	if m.Spec.Approved && !in.Record(m.Metadata.Name).Removed {
		c.Approved += delta
		if Unavailable(in, m, false) {
			c.Down += delta
		}
		if Unavailable(in, m, true) {
			c.DownOrCordoned += delta
		}
	}
	if TakesPods(in, m) && len(m.Spec.Taints) == 0 {
		c.takingPods += delta
	}
	c.TakesPods = c.takingPods > 0
}

// TakesPods reports whether a machine is Ready and schedulable.
func TakesPods(in *Input, m *schema.TalosMachine) bool {
	if IsControlPlane(m) && !in.Cluster.Object.Spec.ControlPlanesSchedulable() {
		return false
	}
	seen, ok := in.Observed(m.Metadata.Name)
	return ok && RunsReady(seen) && seen.NodeReady == fact.Yes && seen.Unschedulable == fact.No
}
