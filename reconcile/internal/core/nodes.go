package core

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/xslices"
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

// NodeIsReady reports whether this pass has read a Ready Node for a machine, whose Talos API need not respond.
func NodeIsReady(in *Input, name string) bool {
	view := in.ListedNodes()
	return view != nil && view.Nodes[name].Ready == kube.Yes
}

// NodeLeftBoot reports whether a machine's Node is Ready in another boot than the given one.
func NodeLeftBoot(in *Input, name, boot string) bool {
	if !NodeIsReady(in, name) {
		return false
	}
	reported := in.ListedNodes().Nodes[name].BootID
	return reported != "" && reported != boot
}

// MachineWithUUID returns the machine in Git or the state that has a UUID, or "".
func (in *Input) MachineWithUUID(uuid string) string {
	for _, name := range in.names() {
		if uuid != "" && talos.SameUUID(in.UUID(name), uuid) {
			return name
		}
	}
	return ""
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
		running := node.Ready == kube.Yes && talos.SameUUID(m.Spec.UUID, node.SystemUUID)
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
