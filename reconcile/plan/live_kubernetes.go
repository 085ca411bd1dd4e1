package plan

import (
	"context"
	"slices"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

// kubernetesTimeout bounds the reads for notes, so that a cluster without a route to its API still gets its plan.
const kubernetesTimeout = 15 * time.Second

// noteKubernetes adds to a live plan the Nodes outside Git, and the pods that would block its drains.
func (c *clusterPlan) noteKubernetes(ctx context.Context, in *core.Input, f forecast.Forecast) {
	if c.options.Look == nil || c.options.Look.Kubernetes == nil || !mayServeAPI(in) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, kubernetesTimeout)
	defer cancel()
	if err := c.readKubernetes(ctx, in, f); err != nil {
		c.note("the Nodes and disruption budgets were not checked: %v", err)
	}
}

func mayServeAPI(in *core.Input) bool {
	for _, seen := range in.Seen {
		if seen.APIServer.Ready == fact.Yes || seen.APIServer.Blocked {
			return true
		}
	}
	return false
}

func (c *clusterPlan) readKubernetes(ctx context.Context, in *core.Input, f forecast.Forecast) error {
	api, err := c.kubernetes(ctx, in.Cluster)
	if err != nil {
		return err
	}
	nodes, err := api.Nodes(ctx)
	if err != nil {
		return err
	}
	var view core.KubernetesView
	core.MatchNodes(&view, in, nodes)
	if outside := core.DescribeNodesOutsideGit(in, &view); outside != "" {
		c.note("%s", outside)
	}
	c.noteStranding(ctx, api, *in, &view)
	c.noteUnknownStorage()
	drained := map[string]kube.Node{}
	for _, step := range f.Steps {
		node, known := view.Nodes[step.Machine]
		if known && step.Action != nil && step.Action.Kind == core.ActEvict {
			drained[step.Machine] = node
		}
	}
	refused, err := refusedPods(ctx, api, drained, in.Cluster.Object.Spec.Rollout.Drain.Force)
	for _, pod := range refused {
		c.note("%s", pod)
	}
	if len(refused) > 0 {
		c.note("to proceed without a drain, sign the reboot or upgrade with --skip-drain")
	}
	return err
}

// readSilentNodes lets the forecast tell a machine that is down from one that only lacks its Talos API.
// A failure to read them is noted later, by noteKubernetes.
func (c *clusterPlan) readSilentNodes(ctx context.Context, in *core.Input) {
	silent := slices.ContainsFunc(in.Cluster.Machines, func(m *schema.TalosMachine) bool {
		return in.Record(m.Metadata.Name).Managed && in.Seen[m.Metadata.Name].Mode == talos.ModeUnknown
	})
	if !silent || c.options.Look.Kubernetes == nil || !mayServeAPI(in) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, kubernetesTimeout)
	defer cancel()
	api, err := c.kubernetes(ctx, in.Cluster)
	if err != nil {
		return
	}
	if nodes, err := api.Nodes(ctx); err == nil {
		var view core.KubernetesView
		core.MatchNodes(&view, in, nodes)
		in.SetPlanNodes(&view)
	}
}
