package kube

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// budgetAdvice returns what lets a pod go whose eviction the budgets have refused.
func budgetAdvice(pod *corev1.Pod, budgets []Budget) string {
	name := clean(pod.Namespace) + "/" + clean(pod.Name)
	if len(budgets) == 0 {
		return ""
	}
	if len(budgets) > 1 {
		return "change the selectors so that only one PodDisruptionBudget covers " + name
	}
	b := budgets[0]
	budget := "PodDisruptionBudget " + b.Namespace + "/" + b.Name
	needsEveryPod := b.Wanted >= b.Expected
	switch {
	case ofLonghorn(b):
		return "check Longhorn's node drain policy, and do not delete " + name
	case b.Problem != "":
		return "check the selector of " + budget + ", and the controller manager"
	case reportsUnready(pod) && needsEveryPod: // The budget would refuse the repaired pod too.
		return fmt.Sprintf("set unhealthyPodEvictionPolicy: AlwaysAllow in %s, or repair %s and relax that budget", budget, name)
	case reportsUnready(pod):
		return fmt.Sprintf("repair %s, or set unhealthyPodEvictionPolicy: AlwaysAllow in %s", name, budget)
	case needsEveryPod:
		return "relax " + budget + ", or add a replica if it requires a fixed number"
	}
	return "repair the other pods of " + budget + ", or add capacity for them"
}

// ofLonghorn reports a budget that Longhorn deletes once the node is cordoned and its volumes are safe.
func ofLonghorn(b Budget) bool { return strings.HasPrefix(b.Name, "instance-manager-") }

func reportsUnready(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status != corev1.ConditionTrue
	})
}

// describeUnready returns the start of the reason for a pod that is not ready, or "".
func describeUnready(pod *corev1.Pod) string {
	if !reportsUnready(pod) {
		return ""
	}
	for _, container := range pod.Status.ContainerStatuses {
		if waiting := container.State.Waiting; waiting != nil && waiting.Reason != "" {
			return "is not ready (" + clean(waiting.Reason) + ") and "
		}
	}
	return "is not ready and "
}
