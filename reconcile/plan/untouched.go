package plan

import (
	"context"
	"slices"

	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/schema"
)

// reasonUntouched replaces the predicted status of a cluster that is not simulated, and of its machines.
const reasonUntouched = "Unchanged"

// isUntouched reports whether an offline plan has no edit to a cluster, to the cluster that it
// follows, or to a document that belongs to all. A live plan may always find work on the machines.
func (c *clusterPlan) isUntouched() bool {
	if c.options.Look != nil || c.change.Base == nil || len(c.out.Edits)+len(c.report.Edits) > 0 {
		return false
	}
	after := c.change.Proposed.Cluster(c.name).Spec.Rollout.After
	if after == nil {
		return true
	}
	upstream, _ := c.compare(func(cluster string) bool { return cluster == after.Cluster })
	return len(upstream) == 0
}

// untouched describes a cluster without simulating it. It still opens the secrets bundle, because the
// agent cannot manage a cluster without that, and the findings must not show its values.
func (c *clusterPlan) untouched(ctx context.Context, before *schema.TalosCluster) error {
	_, _, _, blocked, err := c.bundles(before)
	if err != nil || blocked {
		return err
	}
	c.options.Identities.HideIn(c.options.Scrubber)
	c.after.cluster = forecast.ClusterOf(c.change.Proposed, c.name, c.change.BaseCommit)
	c.out.Reason = reasonUntouched
	c.out.Message = "the change does not touch this cluster"
	for _, m := range slices.SortedFunc(slices.Values(c.after.cluster.Machines), controlPlanesFirst) {
		c.out.Machines = append(c.out.Machines, Machine{Name: m.Metadata.Name, Role: string(m.Spec.Role), Address: m.Spec.Endpoint,
			Outcome: OutcomeNothing, Reason: reasonUntouched})
		if m.Spec.Approved && m.Spec.Role == schema.RoleControlPlane {
			c.out.Etcd.Members = append(c.out.Etcd.Members, m.Metadata.Name)
		}
	}
	c.out.Counts.Nothing = len(c.out.Machines)
	return c.gates(ctx)
}
