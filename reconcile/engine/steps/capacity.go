package steps

import (
	"slices"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// podsCanMove reports whether another node can take a machine's pods. It needs in.Kubernetes, and
// falls back to what Git declares if the machine's Node could not be read.
func podsCanMove(in *core.Input, machine string) bool {
	if in.Aside().TakesPods {
		return true
	}
	from, known := in.Kubernetes.Nodes[machine]
	if !known {
		return PodsCanMoveAsDeclared(in.Cluster, in.State, machine)
	}
	for name, node := range in.Kubernetes.Nodes {
		if name != machine && node.TakesPodsOf(from) {
			return true
		}
	}
	return slices.ContainsFunc(in.Kubernetes.Strangers, func(node kube.Node) bool { return node.TakesPodsOf(from) })
}

// NodeOf returns a machine's Node, or what Git declares of it if that could not be read.
func NodeOf(in *core.Input, m *schema.TalosMachine) kube.Node {
	if node, known := core.NodeOf(in, m.Metadata.Name); known {
		return node
	}
	return DeclaredNode(in.Cluster, m)
}

// hasRoom reports whether another machine is Ready and can take a machine's pods.
func hasRoom(in *core.Input, name string) bool {
	in.RequestKubernetes() // A Node can have taints that are not in Git.
	from := NodeOf(in, in.Cluster.Machine(name))
	return in.Aside().TakesPods || slices.ContainsFunc(in.Cluster.Machines, func(m *schema.TalosMachine) bool {
		return m.Metadata.Name != name && core.TakesPods(in, m) && NodeOf(in, m).HasRoomFor(from)
	})
}

// keepsPodsIfAlone reports whether a machine may go down undrained when no node can take its pods.
func keepsPodsIfAlone(in *core.Input, name string) bool {
	m := in.Cluster.Machine(name)
	return m == nil || core.IsControlPlane(m) || in.Cluster.Object.Spec.Rollout.Drain.SkipLoneWorker || core.NeedsRepair(in, in.State, name)
}

// PodsCanMoveAsDeclared is podsCanMove for a cluster whose machines are all Ready. State may be
// nil.
func PodsCanMoveAsDeclared(c core.Cluster, state *clusterstate.State, machine string) bool {
	from := c.Machine(machine)
	return from == nil || slices.ContainsFunc(c.Machines, func(m *schema.TalosMachine) bool {
		name := m.Metadata.Name
		removed := state != nil && state.Machines[name] != nil && state.Machines[name].Removed
		return m != from && m.Spec.Approved && !removed && DeclaredNode(c, m).TakesPodsOf(DeclaredNode(c, from))
	})
}

// DeclaredNode returns a Ready Node with the taints that Git declares for a machine.
func DeclaredNode(c core.Cluster, m *schema.TalosMachine) kube.Node {
	node := kube.Node{Ready: fact.Yes, Taints: m.Spec.Taints}
	if core.IsControlPlane(m) && !c.Object.Spec.ControlPlanesSchedulable() {
		node.Taints = append(slices.Clone(node.Taints), "node-role.kubernetes.io/control-plane:NoSchedule")
	}
	return node
}

// RepairMustSkipDrain reports whether the reboot of a failing worker passes validation only with
// --skip-drain. The rule sees that Git declares no room for the pods, but not that the worker fails.
func (d *Decision) RepairMustSkipDrain(name string) bool {
	m := d.In.Cluster.Machine(name)
	if m == nil || core.IsControlPlane(m) || d.In.Cluster.Object.Spec.Rollout.Drain.SkipLoneWorker {
		return false
	}
	return core.NeedsRepair(d.In, d.Next, name) && !PodsCanMoveAsDeclared(d.In.Cluster, d.Next, name)
}
