package kube

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"ichor.maesh.dev/internal/helper/fact"
)

// cordonAnnotation stands on a node that Ichor cordoned, with the owner of the cordon as its value.
const cordonAnnotation = "ichor.maesh.dev/cordoned-by"

// controlPlaneLabel is what Talos and kubeadm put on the Node of a control plane.
const controlPlaneLabel = "node-role.kubernetes.io/control-plane"

// Node summarizes a Kubernetes Node. Its strings, except Metadata, are sanitized for display.
type Node struct {
	// Name, UID and ResourceVersion identify the observed Node. Actions never affect a replacement
	// with the same name.
	Name, UID, ResourceVersion string
	// Ready is the Ready condition. It may be stale if Heartbeat is old.
	Ready fact.Fact
	// ReadyReason is the condition's reason and message.
	ReadyReason string
	// Heartbeat is when the kubelet last renewed its Lease in kube-node-lease, or, without one, the
	// condition's last heartbeat; by the clock of the node. Zero when there never was one.
	Heartbeat     time.Time
	Unschedulable bool
	// CordonedBy is the owner of Ichor's own cordon, empty when there is none.
	CordonedBy string
	// BootID and SystemUUID are reported by the kubelet.
	BootID, SystemUUID string
	// Addresses are the internal and external IP addresses and the host name.
	Addresses    []string
	ControlPlane bool
	// Taints are formatted as KEY=VALUE:EFFECT or KEY:EFFECT. Those that Kubernetes sets for
	// conditions (node.kubernetes.io/...) are omitted.
	Taints []string
	// Pressure lists those of the conditions DiskPressure, MemoryPressure and PIDPressure that are true.
	Pressure []string
	// Metadata are all labels, as KEY=VALUE, and all taints. They are for comparison and are not
	// cleaned.
	Metadata []string
	// KubeletVersion is like v1.36.3.
	KubeletVersion string
}

// TakesPodsOf reports whether pods evicted from another node can be expected to run on n: n is
// Ready, is not cordoned, and has no taint that they do not already tolerate.
func (n Node) TakesPodsOf(from Node) bool {
	if n.Ready != fact.Yes || n.Unschedulable {
		return false
	}
	return !slices.ContainsFunc(n.Taints, func(taint string) bool {
		return repels(taint) && !slices.Contains(from.Taints, taint)
	})
}

// HasRoomFor is like TakesPodsOf, but also false during pressure. That is a reason to wait, and never to skip a drain.
func (n Node) HasRoomFor(from Node) bool { return len(n.Pressure) == 0 && n.TakesPodsOf(from) }

func repels(taint string) bool {
	return strings.HasSuffix(taint, ":"+string(corev1.TaintEffectNoSchedule)) || strings.HasSuffix(taint, ":"+string(corev1.TaintEffectNoExecute))
}

// pageSize is how many objects are asked for at once.
const pageSize = 250

// Nodes returns all nodes, sorted by name.
func (c *Client) Nodes(ctx context.Context) ([]Node, error) {
	const doing = "reading the cluster's nodes"
	found, err := pages(ctx, c, c.api.CoreV1().Nodes().List, metav1.ListOptions{},
		func(page *corev1.NodeList) []corev1.Node { return page.Items })
	if err != nil {
		return nil, failure(doing, err)
	}
	leases, err := pages(ctx, c, c.api.CoordinationV1().Leases(corev1.NamespaceNodeLease).List, metav1.ListOptions{},
		func(page *coordinationv1.LeaseList) []coordinationv1.Lease { return page.Items })
	if err != nil {
		return nil, failure("reading the nodes' heartbeats", err)
	}
	renewed := map[string]time.Time{}
	for _, lease := range leases {
		if lease.Spec.RenewTime != nil {
			renewed[lease.Name] = lease.Spec.RenewTime.Time
		}
	}
	nodes := make([]Node, 0, len(found))
	for i := range found {
		nodes = append(nodes, nodeOf(&found[i], renewed[found[i].Name]))
	}
	slices.SortFunc(nodes, func(a, b Node) int { return strings.Compare(a.Name, b.Name) })
	return nodes, nil
}

// maxPages bounds a list, so that a server that always says "there is more" ends somewhere.
const maxPages = 400

// pages reads a list to its end, and keeps what itemsOf returns for each page. Each page is a call
// with its own deadline.
func pages[Page metav1.ListInterface, T any](ctx context.Context, c *Client,
	list func(context.Context, metav1.ListOptions) (Page, error), options metav1.ListOptions, itemsOf func(Page) []T,
) ([]T, error) {
	options.Limit = cmp.Or(options.Limit, pageSize)
	var all []T
	for range maxPages * pageSize / options.Limit {
		call, cancel := c.call(ctx)
		page, err := list(call, options)
		cancel()
		if err != nil {
			return nil, err
		}
		items := itemsOf(page)
		if int64(len(items)) > options.Limit {
			return nil, fmt.Errorf("a list page has %d objects, but the limit was %d", len(items), options.Limit)
		}
		all = append(all, items...)
		if options.Continue = page.GetContinue(); options.Continue == "" {
			return all, nil
		}
	}
	return nil, fmt.Errorf("the list has more than %d objects", maxPages*pageSize)
}

var pressures = []corev1.NodeConditionType{corev1.NodeDiskPressure, corev1.NodeMemoryPressure, corev1.NodePIDPressure}

// nodeOf gives what a Node object says; renewed is its Lease's last renewal, zero without one.
func nodeOf(object *corev1.Node, renewed time.Time) Node {
	node := Node{
		Name:            clean(object.Name),
		UID:             clean(string(object.UID)),
		ResourceVersion: clean(object.ResourceVersion),
		Unschedulable:   object.Spec.Unschedulable,
		CordonedBy:      clean(object.Annotations[cordonAnnotation]),
		BootID:          clean(object.Status.NodeInfo.BootID),
		SystemUUID:      clean(object.Status.NodeInfo.SystemUUID),
		KubeletVersion:  clean(object.Status.NodeInfo.KubeletVersion),
		Heartbeat:       renewed,
		Metadata:        metadataOf(object),
	}
	_, node.ControlPlane = object.Labels[controlPlaneLabel]
	for _, address := range object.Status.Addresses {
		node.Addresses = append(node.Addresses, clean(address.Address))
	}
	for _, taint := range object.Spec.Taints {
		if !strings.HasPrefix(taint.Key, "node.kubernetes.io/") {
			node.Taints = append(node.Taints, clean(taint.ToString()))
		}
	}
	for _, condition := range object.Status.Conditions {
		if slices.Contains(pressures, condition.Type) && condition.Status == corev1.ConditionTrue {
			node.Pressure = append(node.Pressure, string(condition.Type))
		}
		if condition.Type != corev1.NodeReady {
			continue
		}
		switch condition.Status {
		case corev1.ConditionTrue:
			node.Ready = fact.Yes
		case corev1.ConditionFalse:
			node.Ready = fact.No
		}
		node.ReadyReason = clean(strings.TrimSuffix(strings.Join([]string{condition.Reason, condition.Message}, ": "), ": "))
		if node.Heartbeat.IsZero() {
			node.Heartbeat = condition.LastHeartbeatTime.Time
		}
	}
	return node
}

// node reads one Node.
func (c *Client) node(ctx context.Context, name string) (*corev1.Node, error) {
	ctx, cancel := c.call(ctx)
	defer cancel()
	return c.api.CoreV1().Nodes().Get(ctx, name, metav1.GetOptions{})
}

func podItems(page *corev1.PodList) []corev1.Pod { return page.Items }
