package kube

import (
	"context"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/utils/ptr"

	"ichor.maesh.dev/internal/workload"
)

const (
	// maxUnready bounds the pods that are kept of one owner.
	maxUnready = 100
	// maxExplained bounds the pods whose events are read for one view.
	maxExplained = 5
)

// Workloads reads what runs on some Nodes. It never lists all pods of the cluster, and keeps only a
// summary of each page.
func (c *Client) Workloads(ctx context.Context, q workload.Query) (workload.View, error) {
	r := workloadReader{Client: c, view: workload.View{Nodes: map[string]workload.Node{}, Owners: map[workload.Ref]workload.Owner{}},
		wanted: map[workload.Ref]bool{}, selectors: map[workload.Ref]*metav1.LabelSelector{}}
	for _, ref := range q.Owners {
		r.wanted[ref] = true
	}
	for _, name := range q.Nodes {
		if err := r.readNode(ctx, name); err != nil {
			return workload.View{}, failure("reading the workloads of "+clean(name), err)
		}
	}
	if err := r.readOwners(ctx); err != nil {
		return workload.View{}, failure("listing the cluster's workloads", err)
	}
	for _, ref := range q.Owners {
		if err := r.readUnready(ctx, ref); err != nil {
			return workload.View{}, failure("listing the pods of "+ref.Name, err)
		}
	}
	var err error
	if q.Manager {
		r.view.Manager, err = c.managerLease(ctx)
	}
	return r.view, err
}

type workloadReader struct {
	*Client
	view   workload.View
	wanted map[workload.Ref]bool
	// selectors are those of the wanted owners that lack replicas.
	selectors map[workload.Ref]*metav1.LabelSelector
	explained int
}

func (r *workloadReader) readNode(ctx context.Context, name string) error {
	object, err := r.node(ctx, name)
	if apierrors.IsNotFound(err) {
		return nil
	} else if err != nil {
		return err
	}
	node := workload.Node{Devices: map[string]int64{}}
	for resource, quantity := range object.Status.Allocatable {
		if strings.Contains(string(resource), "/") {
			node.Devices[clean(string(resource))] = quantity.Value()
		}
	}
	if node.Drivers, err = r.drivers(ctx, name); err != nil {
		return err
	}
	node.Pods, err = r.pods(ctx, metav1.NamespaceAll, metav1.ListOptions{FieldSelector: fields.OneTermEqualSelector("spec.nodeName", name).String()},
		func(workload.Pod) bool { return true })
	for _, pod := range node.Pods {
		r.wanted[pod.Owner] = true
	}
	r.view.Nodes[name] = node
	return err
}

func (r *workloadReader) drivers(ctx context.Context, node string) (names []string, _ error) {
	ctx, cancel := r.call(ctx)
	defer cancel()
	object, err := r.api.StorageV1().CSINodes().Get(ctx, node, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	for _, driver := range object.Spec.Drivers {
		names = append(names, clean(driver.Name))
	}
	return names, nil
}

// pods returns the listed pods that have an owner and that keep accepts.
func (r *workloadReader) pods(ctx context.Context, namespace string, options metav1.ListOptions, keep func(workload.Pod) bool) ([]workload.Pod, error) {
	return pages(ctx, r.Client, r.api.CoreV1().Pods(namespace).List, options, func(page *corev1.PodList) (kept []workload.Pod) {
		for n := range page.Items {
			if pod := workloadPod(&page.Items[n]); pod.Owner.Kind != "" && keep(pod) {
				if !pod.Started && !pod.Leaving && pod.Node != "" {
					pod.Cause += r.lastWarning(ctx, &page.Items[n])
				}
				kept = append(kept, pod)
			}
		}
		return kept
	})
}

// lastWarning returns a suffix with the newest warning about a pod. Only events tell why a volume
// is not mounted or a sandbox is not created.
func (r *workloadReader) lastWarning(ctx context.Context, pod *corev1.Pod) string {
	if r.explained++; r.explained > maxExplained {
		return ""
	}
	ctx, cancel := r.call(ctx)
	defer cancel()
	events, err := r.api.CoreV1().Events(pod.Namespace).List(ctx, metav1.ListOptions{Limit: pageSize,
		FieldSelector: fields.Set{"involvedObject.uid": string(pod.UID), "type": corev1.EventTypeWarning}.String()})
	if err != nil || len(events.Items) == 0 {
		return ""
	}
	last := slices.MaxFunc(events.Items, func(a, b corev1.Event) int { return a.LastTimestamp.Compare(b.LastTimestamp.Time) })
	return ": " + clean(last.Message)
}

func (r *workloadReader) readOwners(ctx context.Context) error {
	if len(r.wanted) == 0 {
		return nil
	}
	apps := r.api.AppsV1()
	_, err := pages(ctx, r.Client, apps.DaemonSets(metav1.NamespaceAll).List, metav1.ListOptions{}, func(page *appsv1.DaemonSetList) []struct{} {
		for _, o := range page.Items {
			s := o.Status
			r.add(workload.DaemonSet, o.ObjectMeta, nil, workload.Owner{Updating: s.UpdatedNumberScheduled < s.CurrentNumberScheduled || s.ObservedGeneration < o.Generation,
				Missing: int(s.DesiredNumberScheduled - s.CurrentNumberScheduled), Desired: int(s.DesiredNumberScheduled)})
		}
		return nil
	})
	if err != nil {
		return err
	}
	_, err = pages(ctx, r.Client, apps.Deployments(metav1.NamespaceAll).List, metav1.ListOptions{}, func(page *appsv1.DeploymentList) []struct{} {
		for _, o := range page.Items {
			s := o.Status
			r.add(workload.Deployment, o.ObjectMeta, o.Spec.Selector, workload.Owner{Updating: s.UpdatedReplicas < s.Replicas || s.ObservedGeneration < o.Generation,
				Missing: int(ptr.Deref(o.Spec.Replicas, 1) - s.ReadyReplicas)})
		}
		return nil
	})
	if err != nil {
		return err
	}
	_, err = pages(ctx, r.Client, apps.StatefulSets(metav1.NamespaceAll).List, metav1.ListOptions{}, func(page *appsv1.StatefulSetList) []struct{} {
		for _, o := range page.Items {
			s := o.Status
			r.add(workload.StatefulSet, o.ObjectMeta, o.Spec.Selector, workload.Owner{Updating: s.UpdatedReplicas < s.Replicas || s.ObservedGeneration < o.Generation,
				Missing: int(ptr.Deref(o.Spec.Replicas, 1) - s.ReadyReplicas)})
		}
		return nil
	})
	return err
}

func (r *workloadReader) add(kind string, meta metav1.ObjectMeta, selector *metav1.LabelSelector, owner workload.Owner) {
	ref := workload.Ref{Kind: kind, Name: clean(meta.Namespace + "/" + meta.Name)}
	if !r.wanted[ref] || meta.DeletionTimestamp != nil {
		return
	}
	owner.Generation, owner.Missing = meta.Generation, max(owner.Missing, 0)
	if r.view.Owners[ref] = owner; owner.Missing > 0 && selector != nil {
		r.selectors[ref] = selector
	}
}

func (r *workloadReader) readUnready(ctx context.Context, ref workload.Ref) (err error) {
	selector, owner, kept := r.selectors[ref], r.view.Owners[ref], 0
	if selector == nil {
		return nil
	}
	delete(r.selectors, ref) // The machines of a wave share owners.
	namespace, _, _ := strings.Cut(ref.Name, "/")
	owner.Unready, err = r.pods(ctx, namespace, metav1.ListOptions{LabelSelector: metav1.FormatLabelSelector(selector)}, func(pod workload.Pod) bool {
		if pod.Owner != ref || pod.Ready {
			return false
		}
		kept++
		return kept <= maxUnready
	})
	r.view.Owners[ref] = owner
	return err
}
