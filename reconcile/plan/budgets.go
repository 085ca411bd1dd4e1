package plan

import (
	"context"
	"fmt"
	"slices"
	"strings"

	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"

	"ichor.maesh.dev/internal/nodeproxy"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/gate"
	"ichor.maesh.dev/statefile"
)

// BlockingBudgets describes the disruption budgets that can never allow the drain of a machine. open
// connects to one of the cluster's API servers.
func BlockingBudgets(ctx context.Context, open func(servers []string) (reconcile.Kubernetes, error),
	cluster reconcile.Cluster, state *statefile.State, machine string) ([]string, error) {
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
	return blockingBudgets(ctx, api, map[string]string{node.Name: machine})
}

// blockingBudgets describes the disruption budgets that block a planned drain even if all of their pods are healthy.
func blockingBudgets(ctx context.Context, api gate.KubernetesAPI, drained map[string]string) ([]string, error) {
	if len(drained) == 0 {
		return nil, nil
	}
	objects, err := api.Objects(ctx, kube.Query{APIVersion: "policy/v1", Kind: "PodDisruptionBudget"})
	if err != nil {
		return nil, err
	}
	var found []string
	for _, object := range objects {
		var budget policyv1.PodDisruptionBudget
		if err := runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, &budget); err != nil {
			return nil, err
		}
		if !neverAllows(budget) {
			continue
		}
		blocked, err := machinesUnder(ctx, api, budget, drained)
		if err != nil {
			return nil, err
		}
		if len(blocked) > 0 {
			found = append(found, fmt.Sprintf("the PodDisruptionBudget %s/%s allows no eviction, so it blocks the drain of %s unless an operator moves the pod",
				budget.Namespace, budget.Name, plural.List(blocked, 3)))
		}
	}
	return found, nil
}

func neverAllows(budget policyv1.PodDisruptionBudget) bool {
	if budget.Spec.Selector == nil || budget.Status.ExpectedPods == 0 {
		return false
	}
	if strings.HasPrefix(budget.Name, "instance-manager-") {
		return false // Longhorn deletes its own during a drain.
	}
	return budget.Status.DesiredHealthy >= budget.Status.ExpectedPods
}

// machinesUnder returns those of the machines, which are keyed by Node, that run a pod of the budget.
func machinesUnder(ctx context.Context, api gate.KubernetesAPI, budget policyv1.PodDisruptionBudget, machines map[string]string) ([]string, error) {
	selector, err := metav1.LabelSelectorAsSelector(budget.Spec.Selector)
	if err != nil {
		return nil, err
	}
	pods, err := api.Objects(ctx, kube.Query{APIVersion: "v1", Kind: "Pod", Namespace: budget.Namespace, Labels: budget.Spec.Selector.MatchLabels})
	if err != nil {
		return nil, err
	}
	var names []string
	for _, pod := range pods {
		node, _, _ := unstructured.NestedString(pod.Object, "spec", "nodeName")
		if machines[node] != "" && selector.Matches(labels.Set(pod.GetLabels())) {
			names = append(names, machines[node])
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}
