package kube

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"ichor.maesh.dev/kube/workload"
)

const (
	// maxUnready bounds the pods that are kept of one owner.
	maxUnready = 100
	// requestCost is the number of pods that are assumed to take as long to read as one more request.
	requestCost = 50
	// fewLists are never merged across namespaces, because the estimates lack the pods of Jobs and operators.
	fewLists = 20
)

// podList is a list request that returns all pods of some owners.
type podList struct {
	namespace, selector string
	owners              []workload.Ref
	// size is the estimated number of pods.
	size int
}

// podLists returns the cheapest lists, by owner, by namespace or for the whole cluster, that have
// the pods of the queried owners and of the wanted operators' objects.
func (r *workloadReader) podLists() (lists []podList) {
	// A fixed order explains the same pods in each view.
	refs := slices.SortedFunc(maps.Keys(r.wanted), func(a, b workload.Ref) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Kind, b.Kind))
	})
	byNamespace := map[string][]podList{}
	for _, ref := range refs {
		namespace, _, _ := strings.Cut(ref.Name, "/")
		list := podList{namespace: namespace, owners: []workload.Ref{ref}, size: r.replicas[namespace]}
		if selector, has := r.selectors[ref]; has {
			list.selector = selector
			list.size = r.view.Owners[ref].Desired
		} else if !ref.OfOperator() {
			continue
		}
		byNamespace[namespace] = append(byNamespace[namespace], list)
	}
	for _, namespace := range slices.Sorted(maps.Keys(byNamespace)) {
		lists = append(lists, r.mergeIfCheaper(namespace, byNamespace[namespace])...)
	}
	if len(lists) <= fewLists {
		return lists
	}
	return r.mergeIfCheaper(metav1.NamespaceAll, lists)
}

func (r *workloadReader) mergeIfCheaper(namespace string, lists []podList) []podList {
	merged := podList{namespace: namespace, size: r.replicas[namespace]}
	cost := 0
	for _, list := range lists {
		cost += requestCost + list.size
		merged.owners = append(merged.owners, list.owners...)
	}
	if requestCost+merged.size < cost {
		return []podList{merged}
	}
	return lists
}

// findOperators adds the owners of the pods that lack the labels of Kubernetes's own controllers. The API
// server filters the list, so few pods are sent.
func (r *workloadReader) findOperators(ctx context.Context) error {
	options := metav1.ListOptions{LabelSelector: "!pod-template-hash,!controller-revision-hash,!job-name", FieldSelector: "status.phase!=Failed,status.phase!=Succeeded"}
	return eachPage(ctx, r.Client, r.api.CoreV1().Pods(metav1.NamespaceAll).List, options, func(page *corev1.PodList) {
		for n := range page.Items {
			if ref := ownerOf(&page.Items[n]); ref.Kind != "" && ref.OfOperator() {
				r.wanted[ref] = true
			}
		}
	})
}

func (r *workloadReader) readOwnedPods(ctx context.Context, list podList) error {
	owners := map[workload.Ref]bool{}
	for _, ref := range list.owners {
		owners[ref] = true
	}
	options := metav1.ListOptions{LabelSelector: list.selector}
	// A completed pod is needed only to show that an operator's object exists.
	if !slices.ContainsFunc(list.owners, workload.Ref.OfOperator) {
		options.FieldSelector = "status.phase!=Succeeded"
	}
	return eachPage(ctx, r.Client, r.api.CoreV1().Pods(list.namespace).List, options, func(page *corev1.PodList) {
		for n := range page.Items {
			if object := &page.Items[n]; owners[ownerOf(object)] {
				r.addOwnedPod(ctx, object)
			}
		}
	})
}

func (r *workloadReader) addOwnedPod(ctx context.Context, object *corev1.Pod) {
	pod := workloadPod(object)
	owner := r.view.Owners[pod.Owner]
	if pod.Owner.OfOperator() && !pod.Leaving {
		owner.Desired++
		r.noteNeeds(&object.Spec)
		if pod.Ready {
			owner.Ready++
			r.addPlacement(pod.Owner, object.Spec)
		} else {
			owner.Missing++
		}
	}
	suspect := !pod.Ready || !pod.Restarted.IsZero()
	if r.queried[pod.Owner] && suspect && !hasStopped(object) {
		owner.Unready = keepUnready(owner.Unready, r.explain(ctx, pod, object))
	}
	if r.queried[pod.Owner] && pod.Ready {
		r.view.ReadySince[pod.Owner] = append(r.view.ReadySince[pod.Owner], readySince(object))
		r.view.ReadyOn[pod.Owner] = append(r.view.ReadyOn[pod.Owner], pod.Node)
	}
	if r.queried[pod.Owner] && pod.Ended {
		owner.AddEnded(pod)
	}
	if r.queried[pod.Owner] && pod.Rejected {
		owner.AddRejected(pod)
	}
	r.view.Owners[pod.Owner] = owner
}

// keepUnready adds a pod to a bounded list. Old restarts and terminating pods make room for a pod that is down.
func keepUnready(kept []workload.Pod, pod workload.Pod) []workload.Pod {
	if len(kept) < maxUnready {
		return append(kept, pod)
	}
	yields := func(p workload.Pod) bool { return p.Ready || p.Leaving }
	if yields(pod) {
		return kept
	}
	if n := slices.IndexFunc(kept, yields); n >= 0 {
		kept[n] = pod
	}
	return kept
}
