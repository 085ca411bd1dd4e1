package kube

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"

	"github.com/siderolabs/go-kubernetes/kubernetes/ssa"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"ichor.maesh.dev/kube/workload"
)

// readOwners reads the status of DaemonSets, Deployments and StatefulSets.
func (r *workloadReader) readOwners(ctx context.Context) error {
	if !r.query.Cluster && len(r.wanted) == 0 {
		return nil
	}
	apps := r.api.AppsV1()
	err := eachPage(ctx, r.Client, apps.DaemonSets(metav1.NamespaceAll).List, metav1.ListOptions{}, func(page *appsv1.DaemonSetList) {
		for _, o := range page.Items {
			r.addOwner(workload.DaemonSet, o.ObjectMeta, o.Spec.Selector, daemonSetOwner(&o))
			r.noteNeeds(&o.Spec.Template.Spec)
			if o.Status.CurrentNumberScheduled < o.Status.DesiredNumberScheduled {
				r.explainMissing(ctx, workload.DaemonSet, o.ObjectMeta)
			}
		}
	})
	if err != nil {
		return err
	}
	err = eachPage(ctx, r.Client, apps.Deployments(metav1.NamespaceAll).List, metav1.ListOptions{}, func(page *appsv1.DeploymentList) {
		for _, o := range page.Items {
			r.addOwner(workload.Deployment, o.ObjectMeta, o.Spec.Selector, deploymentOwner(&o))
			r.noteNeeds(&o.Spec.Template.Spec)
			r.addPlacement(ownerRef(workload.Deployment, o.ObjectMeta), o.Spec.Template.Spec)
		}
	})
	if err != nil {
		return err
	}
	return eachPage(ctx, r.Client, apps.StatefulSets(metav1.NamespaceAll).List, metav1.ListOptions{}, func(page *appsv1.StatefulSetList) {
		for _, o := range page.Items {
			r.addOwner(workload.StatefulSet, o.ObjectMeta, o.Spec.Selector, statefulSetOwner(&o))
			r.noteNeeds(&o.Spec.Template.Spec)
			if o.Status.Replicas < ptr.Deref(o.Spec.Replicas, 1) {
				r.explainMissing(ctx, workload.StatefulSet, o.ObjectMeta)
			}
			r.addPlacement(ownerRef(workload.StatefulSet, o.ObjectMeta), o.Spec.Template.Spec)
		}
	})
}

func (r *workloadReader) addOwner(kind string, meta metav1.ObjectMeta, selector *metav1.LabelSelector, owner workload.Owner) {
	if meta.DeletionTimestamp != nil {
		return
	}
	r.replicas[clean(meta.Namespace)] += owner.Desired
	r.replicas[metav1.NamespaceAll] += owner.Desired
	ref := ownerRef(kind, meta)
	if r.query.Cluster || r.wanted[ref] {
		owner.Generation = meta.Generation
		owner.FromManifests = meta.Annotations[ssa.InventoryAnnotationKey] == inventory.Name
		r.view.Owners[ref] = owner
	}
	if r.queried[ref] {
		r.selectors[ref] = selectorText(selector)
	}
}

func ownerRef(kind string, meta metav1.ObjectMeta) workload.Ref {
	return workload.Ref{Kind: kind, Name: clean(meta.Namespace + "/" + meta.Name)}
}

func (r *workloadReader) addPlacement(ref workload.Ref, spec corev1.PodSpec) {
	if r.query.Placements {
		r.view.Placements[ref] = workload.PlacementOf(spec)
	}
}

// selectorText selects every pod if the selector is invalid. The pods are matched by their owner anyway.
func selectorText(selector *metav1.LabelSelector) string {
	parsed, err := metav1.LabelSelectorAsSelector(selector)
	if err != nil {
		return ""
	}
	return parsed.String()
}

func daemonSetOwner(o *appsv1.DaemonSet) workload.Owner {
	return workload.Owner{
		Template: templateDigest(o.Spec.Template),
		Updating: o.Status.UpdatedNumberScheduled < o.Status.CurrentNumberScheduled,
		Desired:  int(o.Status.DesiredNumberScheduled),
		Ready:    int(o.Status.NumberReady),
		Missing:  int(max(o.Status.DesiredNumberScheduled-o.Status.CurrentNumberScheduled, 0)),
	}
}

func deploymentOwner(o *appsv1.Deployment) workload.Owner {
	desired := ptr.Deref(o.Spec.Replicas, 1)
	return workload.Owner{
		Template: templateDigest(o.Spec.Template),
		// A generation that the controller has not observed proves nothing, because scaling raises it too.
		Updating: o.Status.UpdatedReplicas < o.Status.Replicas,
		Refusal:  replicaFailure(o),
		Desired:  int(desired),
		Ready:    int(o.Status.ReadyReplicas),
		Missing:  int(max(desired-o.Status.ReadyReplicas, 0)),
	}
}

func statefulSetOwner(o *appsv1.StatefulSet) workload.Owner {
	desired := ptr.Deref(o.Spec.Replicas, 1)
	// A terminating pod counts as a replica, but not as an updated one, so the counts alone do not show an update.
	newRevision := o.Status.CurrentRevision != o.Status.UpdateRevision
	return workload.Owner{
		Template: templateDigest(o.Spec.Template),
		Updating: newRevision && o.Status.UpdatedReplicas < min(o.Status.Replicas, desired),
		Desired:  int(desired),
		Ready:    int(o.Status.ReadyReplicas),
		Missing:  int(max(desired-o.Status.ReadyReplicas, 0)),
	}
}

// templateDigest hashes JSON, which omits the unset fields that a newer library adds.
func templateDigest(template corev1.PodTemplateSpec) string {
	template.Annotations = maps.Clone(template.Annotations)
	delete(template.Annotations, "kubectl.kubernetes.io/restartedAt")
	sum := sha256.New()
	_ = json.NewEncoder(sum).Encode(template) // A decoded object can be encoded.
	return fmt.Sprintf("%.4x", sum.Sum(nil))
}
