package kube

import (
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"ichor.maesh.dev/kube/workload"
)

// serviceKinds own long-running pods that the operator restarts instead of the kubelet. Nothing in
// such a pod distinguishes it from one that runs to completion.
var serviceKinds = []string{"VirtualMachineInstance.kubevirt.io", "InstanceManager.longhorn.io", "ShareManager.longhorn.io"}

// ownerOf returns the zero Ref for a pod that is static, has no controller, or runs to completion.
func ownerOf(pod *corev1.Pod) workload.Ref {
	owner := metav1.GetControllerOfNoCopy(pod)
	if owner == nil {
		return workload.Ref{}
	}
	kind := schema.FromAPIVersionAndKind(owner.APIVersion, owner.Kind).GroupKind().String()
	if mayComplete(pod) && !slices.Contains(serviceKinds, kind) {
		return workload.Ref{}
	}
	switch kind {
	case "Node", "Pod", "Job.batch":
		return workload.Ref{}
	case "DaemonSet.apps", "StatefulSet.apps":
		return refBeside(pod, owner.Kind, owner.Name)
	case "ReplicaSet.apps":
		return replicaSetOwner(pod, owner.Name)
	}
	return refBeside(pod, kind, owner.Name)
}

// replicaSetOwner relies on Deployments and Rollouts naming each ReplicaSet after themselves and the hash of the template.
func replicaSetOwner(pod *corev1.Pod, replicaSet string) workload.Ref {
	if name, found := strings.CutSuffix(replicaSet, "-"+pod.Labels[appsv1.DefaultDeploymentUniqueLabelKey]); found {
		return refBeside(pod, workload.Deployment, name)
	}
	if name, found := strings.CutSuffix(replicaSet, "-"+pod.Labels["rollouts-pod-template-hash"]); found {
		return refBeside(pod, "Rollout.argoproj.io", name)
	}
	return refBeside(pod, "ReplicaSet.apps", replicaSet)
}

// refBeside refers to an object in a pod's namespace.
func refBeside(pod *corev1.Pod, kind, name string) workload.Ref {
	return workload.Ref{Kind: clean(kind), Name: clean(pod.Namespace + "/" + name)}
}

// mayComplete reports whether a pod's spec lets it end by itself.
func mayComplete(pod *corev1.Pod) bool {
	policy := pod.Spec.RestartPolicy
	return policy == corev1.RestartPolicyNever || policy == corev1.RestartPolicyOnFailure || pod.Spec.ActiveDeadlineSeconds != nil
}
