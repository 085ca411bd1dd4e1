package plan

import (
	"context"
	"errors"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/reconcile/gate"
)

// noteStranding predicts WouldStrandWorkloads, which the forecast cannot: its machines run no pods.
func (c *clusterPlan) noteStranding(ctx context.Context, api gate.KubernetesAPI, in core.Input, nodes *core.KubernetesView) {
	in.Kubernetes = nodes
	in.Workloads = core.Workloads{Readable: true}
	for { // Each read covers more, so this ends.
		d := steps.NewDecision(&in)
		if why := display.Text(trial.PreviewStranding(d)); why != "" {
			c.note("the change will be held, and the commit fails with WouldStrandWorkloads: %s", why)
		}
		if d.Plan.NeedWorkloads.Empty() {
			return
		}
		in.Workloads.Query = in.Workloads.Query.Merge(d.Plan.NeedWorkloads)
		view, err := api.Workloads(ctx, in.Workloads.Query)
		if errors.Is(err, errors.ErrUnsupported) {
			return
		}
		if err != nil {
			c.note("cannot tell whether the new labels and taints leave every workload a Node: %v", err)
			return
		}
		in.Workloads.View = view
	}
}
