package core

import (
	"net"
	"strings"
	"time"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
)

// DrainKey identifies one drain of a machine, so that results of earlier drains are ignored.
func DrainKey(machine string, e *clusterstate.Evacuation) string {
	return machine + " for " + e.Owner + " since " + e.Since.Format(time.RFC3339Nano)
}

// CordonedNode returns a drain's Node and machine name. Git may have renamed or dropped the
// machine.
func CordonedNode(v *KubernetesView, machine string, e *clusterstate.Evacuation) (node kube.Node, name string, known bool) {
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

// MatchNodes matches Nodes to machines. A reported hostname counts only if Git declares it too, or
// if the Node has the address in Git.
func MatchNodes(v *KubernetesView, in *Input, nodes []kube.Node) {
	var machines []kube.Identity
	for _, name := range in.names() {
		uuid := in.UUID(name)
		one := kube.Identity{Name: name, UUID: uuid, SameUUID: func(other string) bool { return talos.SameUUID(uuid, other) }, Names: []string{in.Hostname(name)}}
		if seen, _ := in.Observed(name); strings.Contains(render.NodeName(seen.Active), ".") {
			one.Names = []string{render.NodeName(seen.Active)}
		}
		if m := in.Cluster.Machine(name); m != nil {
			one.Declared = []string{m.Spec.Hostname, m.Spec.Host()}
		} else {
			one.Declared = []string{Host(in.Record(name).Address)}
		}
		machines = append(machines, one)
	}
	v.Nodes, v.Strangers, v.Doubts = kube.Match(machines, nodes)
}

// KubernetesView is one observation of a cluster's Kubernetes API.
type KubernetesView struct {
	// Problem is why the API could not be read, or "".
	Problem string
	// Nodes holds the matched Nodes by machine name, and Strangers the unmatched ones.
	Nodes     map[string]kube.Node
	Strangers []kube.Node
	// Doubts explains, by machine, why an unmatched machine may still have a Node.
	Doubts map[string]string
	// Drain is this process's last eviction result, or nil. DrainOf is its DrainKey.
	Drain   *kube.Drain
	DrainOf string
	// Drains has further results by DrainKey, for the workers of a wave.
	Drains map[string]*kube.Drain
	// KubeProxy is read only during its removal.
	KubeProxy *KubeProxyView
}

// LastDrain returns the last eviction result of a drain, or nil.
func (v *KubernetesView) LastDrain(key string) *kube.Drain {
	if v.DrainOf == key {
		return v.Drain
	}
	return v.Drains[key]
}

// KubeProxyView is one observation of kube-proxy and its replacement.
type KubeProxyView struct {
	kube.KubeProxy
	// Problem is why they could not be read, or "".
	Problem string
}

// NodeOf returns a machine's last observed Node.
func NodeOf(in *Input, machine string) (kube.Node, bool) {
	if in.Kubernetes == nil {
		return kube.Node{}, false
	}
	node, known := in.Kubernetes.Nodes[machine]
	return node, known
}

// KubernetesServers returns the API addresses to try, in order. The endpoint is last, because a
// virtual IP goes down with its machine.
func KubernetesServers(c Cluster) []string {
	var servers []string
	for _, m := range c.Machines {
		if IsControlPlane(m) && m.Spec.Approved {
			servers = append(servers, net.JoinHostPort(m.Spec.Host(), "6443"))
		}
	}
	if c.Endpoint() != "" {
		servers = append(servers, c.Endpoint())
	}
	return servers
}
