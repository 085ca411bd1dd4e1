package model

import (
	"context"

	"ichor.maesh.dev/kube"
)

// PreviewDrain returns the pods that Evict would refuse. Like a dry run, it cannot see [Node.Attached].
func (k Kubernetes) PreviewDrain(ctx context.Context, node kube.Node, force bool) (refused kube.Drain, err error) {
	err = k.call(ctx, "PreviewDrain", func() error {
		m := k.Cluster.find(func(m *Machine) bool { return m.Node != nil && m.Node.Name == node.Name })
		if m == nil {
			return nil
		}
		m.Node.Previews++
		refused.Blocked = m.Node.blocked(force)
		if m.Node.Pods > 0 && m.Node.Held != "" {
			refused.Left = []kube.Pod{m.Node.heldPod()}
		}
		for _, w := range k.Cluster.Workloads {
			for _, r := range w.replicas {
				if r.on == m && w.protects(r) {
					refused.Left = append(refused.Left, w.refusal(r))
				}
			}
		}
		return nil
	})
	return refused, err
}

func (n *Node) blocked(force bool) []string {
	if n.BarePod == "" || force {
		return nil
	}
	return []string{n.BarePod + " has no controller to recreate it; delete it, or set spec.rollout.drain.force"}
}

func (n *Node) heldPod() kube.Pod {
	return kube.Pod{Namespace: "shop", Name: "web-0", Why: n.Held, Budgets: []kube.Budget{{Namespace: "shop", Name: "web"}}}
}

// refusal describes a pod that the workload's budget protects.
func (w *Workload) refusal(r replica) kube.Pod {
	pod := kube.Pod{Namespace: "shop", Name: r.name, Why: "is held by the budget shop/" + w.Name, Budgets: []kube.Budget{w.budget()}}
	if r.fails {
		pod.Why = "is not ready (CrashLoopBackOff) and " + pod.Why
		pod.Advice = "repair shop/" + r.name + ", or set unhealthyPodEvictionPolicy: AlwaysAllow in PodDisruptionBudget shop/" + w.Name
	}
	return pod
}
