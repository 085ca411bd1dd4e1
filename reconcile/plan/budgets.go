package plan

import (
	"context"
	"slices"
	"strings"

	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"

	"ichor.maesh.dev/internal/plural"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/internal/gate"
)

// noteBudgets names the disruption budgets that block a planned drain even if all of their pods are healthy.
func (c *clusterPlan) noteBudgets(ctx context.Context, api gate.KubernetesAPI, drained map[string]string) error {
	if len(drained) == 0 {
		return nil
	}
	objects, err := api.Objects(ctx, kube.Query{APIVersion: "policy/v1", Kind: "PodDisruptionBudget"})
	if err != nil {
		return err
	}
	for _, object := range objects {
		var budget policyv1.PodDisruptionBudget
		if err := runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, &budget); err != nil {
			return err
		}
		if !neverAllows(budget) {
			continue
		}
		blocked, err := machinesUnder(ctx, api, budget, drained)
		if err != nil {
			return err
		}
		if len(blocked) > 0 {
			c.note("the PodDisruptionBudget %s/%s allows no eviction, so it blocks the drain of %s unless an operator moves the pod; "+
				"add a replica, relax the budget, or sign the reboot or upgrade with --skip-drain", budget.Namespace, budget.Name, plural.List(blocked, 3))
		}
	}
	return nil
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
