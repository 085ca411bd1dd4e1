package kube

import (
	"context"

	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// PreviewDrain returns the pods that a drain of the node would refuse now, as [Client.Evict] would
// report them. The result is done if there are none. It changes nothing and needs no cordon, because
// each eviction is a dry run. force is as in [EvictOptions].
//
// An error indicates an API failure, and the Drain then holds partial results.
func (c *Client) PreviewDrain(ctx context.Context, node Node, force bool) (Drain, error) {
	doing := "testing the drain of " + node.Name
	leaving, blocked, err := c.leaving(ctx, node.Name, force)
	if err != nil {
		return Drain{}, failure(doing, err)
	}
	refused := Drain{Blocked: blocked}
	budgets := budgetsOf{client: c, known: map[string][]policyv1.PodDisruptionBudget{}}
	for i := range leaving {
		pod := &leaving[i]
		left := leftOver(pod)
		if pod.DeletionTimestamp == nil {
			left, _, err = c.evict(ctx, pod, &budgets, []string{metav1.DryRunAll})
			if err != nil {
				return refused, failure(doing, err)
			}
		}
		liftedByCordon := len(left.Budgets) == 1 && ofLonghorn(left.Budgets[0])
		if left.Why != "" && !liftedByCordon {
			refused.Left = append(refused.Left, left)
		}
	}
	return refused, nil
}
