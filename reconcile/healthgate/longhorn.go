package healthgate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/kube/storage"
	"ichor.maesh.dev/schema"
)

const longhornAPI = storage.LonghornAPI

// longhornHold lets the volumes of the previous machine attach again and report their health.
const longhornHold = 30 * time.Second

// Evicts reports whether Longhorn's replicas are moved off a machine before it goes down.
func Evicts(spec schema.RolloutSpec, removal bool) bool {
	s := spec.Storage
	return s != nil && s.Longhorn != nil && (removal || s.Longhorn.EvictPolicy() == schema.EvictAlways)
}

// LonghornNodes holds Longhorn's Nodes by name, which is that of the Kubernetes Node.
type LonghornNodes map[string]LonghornNode

// LonghornNode is the part of a nodes.longhorn.io object that an eviction uses.
type LonghornNode struct {
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		AllowScheduling   bool           `json:"allowScheduling"`
		EvictionRequested bool           `json:"evictionRequested"`
		Disks             map[string]any `json:"disks"`
	} `json:"spec"`
	Status struct {
		Conditions []storage.Condition `json:"conditions"`
		Disks      map[string]*struct {
			storage.DiskStatus
			Replicas map[string]any `json:"scheduledReplica"`
			Images   map[string]any `json:"scheduledBackingImage"`
		} `json:"diskStatus"`
	} `json:"status"`
}

// LonghornDown reports whether Longhorn considers a node down. It moves no replica off such a node.
func (v *View) LonghornDown(node string) bool {
	down := func(c storage.Condition) bool {
		return c.Type == "Ready" && c.Status == "False" && (c.Reason == "KubernetesNodeNotReady" || c.Reason == "KubernetesNodeGone")
	}
	for _, nodes := range v.LonghornNodes {
		if slices.ContainsFunc(nodes[node].Status.Conditions, down) {
			return true
		}
	}
	return false
}

// Evicted is open once a node holds no data and can receive none.
func (v *View) Evicted(n LonghornNode) Result {
	for disk := range n.Spec.Disks {
		if n.Status.Disks[disk] == nil {
			return closed("Longhorn has not reported every disk of %s", n.Name)
		}
	}
	left := slices.Clone(v.longhornData[n.Name])
	for _, disk := range n.Status.Disks {
		if disk != nil {
			left = slices.AppendSeq(slices.AppendSeq(left, maps.Keys(disk.Replicas)), maps.Keys(disk.Images))
		}
	}
	slices.Sort(left)
	switch left = slices.Compact(left); {
	case len(left) > 0:
		return closed("%s still holds %s, which Longhorn can move only to a node with free space and no other copy", n.Name, summarize(left))
	case n.Spec.AllowScheduling:
		return closed("Longhorn may still schedule replicas on %s", n.Name)
	}
	return Result{Open: true}
}

// Patch returns the patch that sets both fields, or nil if the node has these values. They change
// together, because Longhorn refuses an eviction while scheduling is allowed.
func (n LonghornNode) Patch(allowScheduling, evictionRequested bool) *kube.SpecPatch {
	if n.Spec.AllowScheduling == allowScheduling && n.Spec.EvictionRequested == evictionRequested {
		return nil
	}
	return &kube.SpecPatch{
		Object:          kube.Query{APIVersion: longhornAPI, Kind: "Node", Namespace: n.Namespace, Name: n.Name},
		ResourceVersion: n.ResourceVersion,
		Spec:            map[string]any{"allowScheduling": allowScheduling, "evictionRequested": evictionRequested},
	}
}

type longhornVolume struct {
	metav1.ObjectMeta `json:"metadata"`
	Status            struct {
		State      string `json:"state"`
		Robustness string `json:"robustness"`
		// Node is where the volume is attached.
		Node string `json:"currentNodeID"`
	} `json:"status"`
}

func (o observer) readLonghornNodes(ctx context.Context, namespace string) error {
	nodes, err := list[LonghornNode](ctx, o, kube.Query{APIVersion: longhornAPI, Kind: "Node", Namespace: namespace})
	if err == nil || errors.As(err, &notServedError{}) {
		o.LonghornNodes[namespace] = LonghornNodes{}
	}
	for _, node := range nodes {
		o.LonghornNodes[namespace][node.Name] = node
	}
	return err
}

func (o observer) longhorn(ctx context.Context, namespace string) Result {
	if err := o.readLonghornNodes(ctx, namespace); err != nil {
		return failed(err)
	}
	if len(o.LonghornNodes[namespace]) == 0 { // A wrong namespace has no unhealthy volumes either.
		return failed(fmt.Errorf("the namespace %s has no Longhorn nodes", namespace))
	}
	if err := o.readLonghornData(ctx, namespace); err != nil {
		return failed(err)
	}
	volumes, err := list[longhornVolume](ctx, o, kube.Query{APIVersion: longhornAPI, Kind: "Volume", Namespace: namespace})
	if err != nil {
		return failed(err)
	}
	o.volumes = volumes
	o.longhornRead = true
	return volumeHealth(volumes)
}

func volumeHealth(volumes []longhornVolume) Result {
	var unhealthy []string
	for _, v := range volumes {
		// A detached volume reports no health, unless it is faulted.
		if s := v.Status; s.State == "attaching" {
			unhealthy = append(unhealthy, v.Name+" (attaching)")
		} else if s.Robustness == "faulted" || s.State == "attached" && s.Robustness != "healthy" {
			unhealthy = append(unhealthy, fmt.Sprintf("%s (%s)", v.Name, cmp.Or(s.Robustness, "unknown")))
		}
	}
	if len(unhealthy) > 0 {
		return closed("volumes are not healthy: %s", summarize(unhealthy))
	}
	return Result{Open: true}
}
