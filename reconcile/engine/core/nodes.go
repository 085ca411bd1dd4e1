package core

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

// ListedNodes returns the Nodes that this pass has read, or nil.
func (in *Input) ListedNodes() *KubernetesView {
	if in.outside == nil || in.outside.Nodes.Problem != "" {
		return nil
	}
	return in.outside.Nodes
}

// SetPlanNodes gives a forecast, which observes nothing from outside, the Nodes that its live plan has read.
func (in *Input) SetPlanNodes(view *KubernetesView) { in.planNodes = view }

// readyNode returns a machine's Node if that shows it to be running. Its Talos API need not respond.
func readyNode(in *Input, name string) (node kube.Node, ready bool) {
	view := cmp.Or(in.ListedNodes(), in.planNodes)
	if view == nil {
		return kube.Node{}, false
	}
	node = view.Nodes[name]
	// While etcd refuses writes, the Node of a dead machine stays Ready.
	return node, node.Ready == fact.Yes && !ViewEtcd(in).ReadOnly()
}

// NodeIsReady reports whether Kubernetes shows that a machine runs.
func NodeIsReady(in *Input, name string) bool {
	_, ready := readyNode(in, name)
	return ready
}

// NodeLeftBoot reports whether a machine's Node is Ready in another boot than the given one.
func NodeLeftBoot(in *Input, name, boot string) bool {
	node, ready := readyNode(in, name)
	return ready && node.BootID != "" && node.BootID != boot
}

// MachineWithUUID returns the machine in Git or the state that has a UUID, or "".
func (in *Input) MachineWithUUID(uuid string) string {
	return xslices.First(in.names(), func(name string) bool { return uuid != "" && talos.SameUUID(in.UUID(name), uuid) })
}

// NodesOutsideGit returns the Nodes that belong to no machine, even under an earlier hostname. view may be nil.
func NodesOutsideGit(in *Input, view *KubernetesView) []kube.Node {
	if view == nil {
		return nil
	}
	return xslices.Filter(view.Strangers, func(node kube.Node) bool { return in.MachineWithUUID(node.SystemUUID) == "" })
}

// DescribeNodesOutsideGit names the first five of them, or returns "".
func DescribeNodesOutsideGit(in *Input, view *KubernetesView) string {
	described := xslices.Map(NodesOutsideGit(in, view), func(node kube.Node) string {
		return fmt.Sprintf("%s (%s, UUID %s, kubelet %s)", node.Name, cmp.Or(firstIP(node), "no address"), node.SystemUUID, node.KubeletVersion)
	})
	if len(described) == 0 {
		return ""
	}
	return "these Nodes match no machine in Git, so Ichor does not manage them: " + plural.List(described, 5)
}

// NewAddress returns the address at which a machine's Node is Ready, if that Node lacks the endpoint's. Otherwise it returns "".
func NewAddress(in *Input, m *schema.TalosMachine) string {
	view := in.ListedNodes()
	if view == nil || !isIP(m.Spec.Host()) {
		return ""
	}
	for _, node := range append([]kube.Node{view.Nodes[m.Metadata.Name]}, view.Strangers...) {
		running := node.Ready == fact.Yes && talos.SameUUID(m.Spec.UUID, node.SystemUUID)
		if running && !slices.Contains(node.Addresses, m.Spec.Host()) {
			return firstIP(node)
		}
	}
	return ""
}

func firstIP(node kube.Node) string { return cmp.Or(xslices.Filter(node.Addresses, isIP)...) }

func isIP(address string) bool {
	_, err := netip.ParseAddr(address)
	return err == nil
}
