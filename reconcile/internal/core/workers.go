package core

import (
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

// Unavailable reports whether a machine cannot run pods or, before a drain, take new ones.
func Unavailable(in *Input, m *schema.TalosMachine, drain bool) bool {
	seen, ok := in.Observed(m.Metadata.Name)
	return !ok || !RunsReady(seen) || drain && seen.Unschedulable == talos.Yes
}

// A rollout goes machine by machine, and each decision looks at all machines, so a forecast that made each of them with all would grow with the
// square of the machines. It follows a rollout through a part instead: the control planes, the workers whose turn comes next, and whatever
// else may need something. The other workers are put aside meanwhile, and the decisions only count them. They are the same decisions: as soon
// as one on the part would do nothing, all machines are back and it is made with them.

// AsideWorkers are the workers that a forecast has put aside, as the decisions count them.
type AsideWorkers struct {
	Approved, Down, DownOrCordoned int
	TakesPods                      bool
}

// Add counts a worker in.
func (c *AsideWorkers) Add(in *Input, m *schema.TalosMachine) {
	if m.Spec.Approved && !in.Record(m.Metadata.Name).Removed {
		c.Approved++
		if Unavailable(in, m, false) {
			c.Down++
		}
		if Unavailable(in, m, true) {
			c.DownOrCordoned++
		}
	}
	c.TakesPods = c.TakesPods || TakesPods(in, m)
}

// TakesPods says whether a machine is Ready and takes pods.
func TakesPods(in *Input, m *schema.TalosMachine) bool {
	if IsControlPlane(m) && !in.Cluster.Object.Spec.ControlPlanesSchedulable() {
		return false
	}
	seen, ok := in.Observed(m.Metadata.Name)
	return ok && RunsReady(seen) && seen.NodeReady == talos.Yes && seen.Unschedulable == talos.No
}
