package plan

import (
	"reflect"

	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/internal/core"
)

// noteUnready names the machines that the forecast lets recover, although nothing shows that they will.
func (c *clusterPlan) noteUnready(in reconcile.Input, f reconcile.Forecast) {
	if c.options.Look == nil || len(f.Steps) == 0 {
		return
	}
	for _, m := range in.Cluster.Machines {
		name := m.Metadata.Name
		if seen := in.Seen[name]; seen.Config.Active != "" && !core.RunsReady(seen) && core.RunsReady(f.Seen[name]) {
			c.note("%s is not healthy (%s); these steps assume that it recovers, and the rollout can stop there if it does not",
				name, c.clean(core.Unhealthy((*core.Input)(&in), in.State, name)))
		}
	}
}

// noteRebootPolicy warns that an offline plan cannot see the work that a new policy releases or holds.
func (c *clusterPlan) noteRebootPolicy(in reconcile.Input) {
	if c.options.Look != nil || !c.hasBase || c.before.cluster.Object == nil {
		return
	}
	was, is := c.before.cluster.Object.Spec.Rollout, in.Cluster.Object.Spec.Rollout
	if was.RebootPolicy() != is.RebootPolicy() || !reflect.DeepEqual(was.Windows, is.Windows) || !reflect.DeepEqual(was.Freezes, is.Freezes) {
		c.note("the reboot policy changes, which can start or hold reboots and upgrades of earlier commits; use --live with --state to see them")
	}
}
