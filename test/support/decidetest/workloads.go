package decidetest

import (
	"context"

	"ichor.maesh.dev/reconcile/decide"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/test/model"
)

// decideWithWorkloads reads what a plan asks for, and decides again.
func (d *Drive) decideWithWorkloads(in core.Input, plan core.Plan) core.Plan {
	for !plan.NeedWorkloads.Empty() {
		in.Workloads.Query = in.Workloads.Query.Merge(plan.NeedWorkloads)
		view, err := model.Kubernetes{Client: d.Model.Client()}.Workloads(context.Background(), in.Workloads.Query)
		if err != nil {
			in.Workloads.Problem = err.Error()
		}
		for name, node := range d.Model.Nodes {
			if node.Active != nil && d.LosesGPUs[node.Active.Digest] {
				delete(view.Nodes[name].Devices, model.GPU)
			}
		}
		in.Workloads.View = view
		plan = decide.Decide(in)
	}
	return plan
}
