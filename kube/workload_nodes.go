package kube

import (
	"context"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"

	"ichor.maesh.dev/kube/workload"
)

// readNodes fills View.Nodes.
func (r *workloadReader) readNodes(ctx context.Context) error {
	if !r.query.Cluster && len(r.query.Nodes) == 0 {
		return nil
	}
	// images has an entry for each queried Node that exists.
	images := map[string][]corev1.ContainerImage{}
	err := eachPage(ctx, r.Client, r.api.CoreV1().Nodes().List, metav1.ListOptions{}, func(page *corev1.NodeList) {
		for _, object := range page.Items {
			name := clean(object.Name)
			queried := slices.Contains(r.query.Nodes, name)
			if queried {
				images[name] = object.Status.Images
			}
			if queried || r.query.Cluster {
				r.view.Nodes[name] = workload.Node{
					Devices:  extendedResources(object.Status.Allocatable),
					Runtimes: runtimeHandlers(&object),
					PodLimit: object.Status.Allocatable.Pods().Value(),
				}
			}
		}
	})
	if err != nil {
		return failure("listing the cluster's Nodes", err)
	}
	if err := r.readDrivers(ctx); err != nil {
		return failure("listing the cluster's CSINodes", err)
	}
	if err := r.readSlices(ctx); err != nil {
		return failure("listing the cluster's ResourceSlices", err)
	}
	for _, name := range slices.Sorted(maps.Keys(images)) {
		if err := r.readNodePods(ctx, name, images[name]); err != nil {
			return failure("reading the workloads of "+name, err)
		}
	}
	return nil
}

func extendedResources(allocatable corev1.ResourceList) map[string]int64 {
	counts := map[string]int64{}
	for resource, quantity := range allocatable {
		// Resources under kubernetes.io are no devices, and some follow the load.
		if strings.Contains(string(resource), "/") && !strings.HasPrefix(string(resource), "kubernetes.io/") {
			counts[clean(string(resource))] = quantity.Value()
		}
	}
	return counts
}

func (r *workloadReader) readDrivers(ctx context.Context) error {
	return eachPage(ctx, r.Client, r.api.StorageV1().CSINodes().List, metav1.ListOptions{}, func(page *storagev1.CSINodeList) {
		for _, object := range page.Items {
			node, exists := r.view.Nodes[object.Name]
			if !exists {
				continue
			}
			for _, driver := range object.Spec.Drivers {
				node.Drivers = append(node.Drivers, clean(driver.Name))
			}
			slices.Sort(node.Drivers)
			r.view.Nodes[object.Name] = node
		}
	})
}

func (r *workloadReader) readNodePods(ctx context.Context, name string, stored []corev1.ContainerImage) error {
	node := r.view.Nodes[name]
	images := usedImages{}
	options := metav1.ListOptions{FieldSelector: fields.OneTermEqualSelector("spec.nodeName", name).String()}
	err := eachPage(ctx, r.Client, r.api.CoreV1().Pods(metav1.NamespaceAll).List, options, func(page *corev1.PodList) {
		for n := range page.Items {
			object := &page.Items[n]
			if object.Labels[probeLabel] != "" {
				continue
			}
			images.add(object)
			if !hasStopped(object) {
				node.PodCount++
				r.noteNeeds(&object.Spec)
			}
			if pod := workloadPod(object); pod.Owner.Kind != "" {
				node.Pods = append(node.Pods, r.explain(ctx, pod, object))
				r.wanted[pod.Owner] = true
			}
		}
	})
	node.Images = images.smallest(stored)
	node.Spares = images.spares(node.Images, stored)
	r.view.Nodes[name] = node
	return err
}
