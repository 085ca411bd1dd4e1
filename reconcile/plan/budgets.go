package plan

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/statefile/clusterstate"
)

// parallelPreviews is how many drains are tested at once. Each makes one request per pod.
const parallelPreviews = 8

// drainPreviewer is all that a plan may do with pods.
type drainPreviewer interface {
	PreviewDrain(ctx context.Context, node kube.Node, force bool) (kube.Drain, error)
}

// BlockingBudgets describes each pod that the drain of a machine would refuse now, because of a
// disruption budget or for any other reason, with advice. open connects to one of the cluster's API servers.
func BlockingBudgets(ctx context.Context, open func(servers []string) (gate.Kubernetes, error),
	cluster core.Cluster, state *clusterstate.State, machine string) ([]string, error) {
	client, err := open(core.KubernetesServers(cluster))
	if err != nil {
		return nil, err
	}
	nodeproxy.Bind(ctx, client)
	api := gate.AdaptKubernetes(client)
	nodes, err := api.Nodes(ctx)
	if err != nil {
		return nil, err
	}
	var view core.KubernetesView
	core.MatchNodes(&view, &core.Input{Cluster: cluster, State: state}, nodes)
	node, known := view.Nodes[machine]
	if !known {
		return nil, fmt.Errorf("no Node matches %s", machine)
	}
	return refusedPods(ctx, api, map[string]kube.Node{machine: node}, cluster.Object.Spec.Rollout.Drain.Force)
}

// refusedPods describes each pod that the drains of the Nodes, which are keyed by machine, would refuse.
// After an error, it still returns the pods that it has found.
func refusedPods(ctx context.Context, api drainPreviewer, drained map[string]kube.Node, force bool) ([]string, error) {
	machines := slices.Sorted(maps.Keys(drained))
	found := make([][]string, len(machines))
	var group errgroup.Group
	group.SetLimit(parallelPreviews)
	for n, machine := range machines {
		group.Go(func() error {
			refused, err := api.PreviewDrain(ctx, drained[machine], force)
			found[n] = describeRefusals(machine, refused)
			return err
		})
	}
	err := group.Wait()
	return slices.Concat(found...), err
}

func describeRefusals(machine string, refused kube.Drain) (lines []string) {
	prefix := "the drain of " + machine + " would be blocked: "
	lines = xslices.Map(refused.Blocked, func(problem string) string { return prefix + problem })
	for _, pod := range refused.Left {
		line := prefix + pod.Namespace + "/" + pod.Name + " " + pod.Why
		if pod.Advice != "" {
			line += "; " + pod.Advice
		}
		lines = append(lines, line)
	}
	return lines
}
