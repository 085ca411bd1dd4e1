package core

import (
	"time"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// DrainKey tells one drain of a machine from another: what was left of an earlier one says nothing.
func DrainKey(machine string, e *statefile.Evacuation) string {
	return machine + " for " + e.Owner + " since " + e.Since.Format(time.RFC3339Nano)
}

// CordonedNode finds the Node of an evacuation, and the machine's name: Git may have given it another one meanwhile, or none.
func CordonedNode(v *KubernetesView, machine string, e *statefile.Evacuation) (node kube.Node, name string, known bool) {
	for name, node := range v.Nodes {
		if node.UID == e.NodeUID && node.UID != "" {
			return node, name, true
		}
	}
	for _, node := range v.Strangers {
		if node.UID == e.NodeUID && node.UID != "" {
			return node, machine, true
		}
	}
	node, known = v.Nodes[machine]
	return node, machine, known
}

// MatchNodes finds the machine behind each Node. What a machine says that it is called counts only where Git says it too, or where the Node lies
// at the address in Git.
func MatchNodes(v *KubernetesView, in *Input, nodes []kube.Node) {
	var machines []kube.Identity
	for _, name := range in.names() {
		uuid := in.UUID(name)
		one := kube.Identity{Name: name, SameUUID: func(other string) bool { return talos.SameUUID(uuid, other) }, Names: []string{in.Hostname(name)}}
		if m := in.Cluster.Machine(name); m != nil {
			one.Declared = []string{m.Spec.Hostname, m.Spec.Host()}
		} else {
			one.Declared = []string{Host(in.Record(name).Address)}
		}
		machines = append(machines, one)
	}
	v.Nodes, v.Strangers, v.Doubts = kube.Match(machines, nodes)
}

// KubernetesView is what one look at a cluster's Kubernetes API showed.
type KubernetesView struct {
	// Problem is why it could not be read; empty when it was.
	Problem string
	// Nodes are the Node objects by the machine's name in Git (matched by what the machine says of itself), Strangers the rest.
	Nodes     map[string]kube.Node
	Strangers []kube.Node
	// Doubts say of machines without a Node why it isn't known that they have none.
	Doubts map[string]string
	// Drain is what the last round of the drain DrainOf (drainKey) left; nil before the first in this process.
	Drain   *kube.Drain
	DrainOf string
}

// NodeOf is a machine's Node as it was last looked at.
func NodeOf(in *Input, machine string) (kube.Node, bool) {
	if in.Kubernetes == nil {
		return kube.Node{}, false
	}
	node, known := in.Kubernetes.Nodes[machine]
	return node, known
}
