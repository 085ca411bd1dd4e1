package kube

import (
	"regexp"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	probeNamespace = metav1.NamespaceSystem
	probeName      = "ichor-probe"
	// probeLabel marks the objects of a probe. A drain ignores such pods.
	probeLabel = "ichor.maesh.dev/probe"
	// probeLifetime is when Kubernetes deletes a probe that its creator has left behind.
	probeLifetime = 90 * time.Second
	// pauseUser is the user of the pause image.
	pauseUser int64 = 65535
)

// probeSuffix matches a generated name, which would make the message of each attempt a new one.
var probeSuffix = regexp.MustCompile(probeName + `-[a-z0-9]{5}\b`)

// probeOwner returns a Job that starts no pod, and expires. The garbage collector then deletes the pod that it owns.
// A Job's own pod would not do: it needs the controller manager to start, and keeps a finalizer while that is down.
func probeOwner(spec corev1.PodSpec) *batchv1.Job {
	return &batchv1.Job{
		ObjectMeta: metav1.ObjectMeta{GenerateName: probeName + "-", Labels: probeLabels()},
		Spec: batchv1.JobSpec{
			Parallelism:             new(int32(0)),
			ActiveDeadlineSeconds:   new(int64(probeLifetime.Seconds())),
			TTLSecondsAfterFinished: new(int32(0)),
			Template:                corev1.PodTemplateSpec{Spec: spec},
		},
	}
}

func probePod(owner *batchv1.Job, spec corev1.PodSpec) *corev1.Pod {
	// The Job's controller would release a pod that names it as its controller.
	reference := metav1.OwnerReference{APIVersion: batchv1.SchemeGroupVersion.String(), Kind: "Job", Name: owner.Name, UID: owner.UID}
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: owner.Name, Labels: probeLabels(), OwnerReferences: []metav1.OwnerReference{reference}},
		Spec:       spec,
	}
}

func probeLabels() map[string]string {
	return map[string]string{probeLabel: "true", "app.kubernetes.io/name": probeName, "app.kubernetes.io/managed-by": "ichor"}
}

// probeSpec meets the restricted Pod Security Standard, and fits on a cordoned, tainted or fully booked Node.
func probeSpec(node, image string) corev1.PodSpec {
	onNode := corev1.NodeSelectorTerm{
		MatchFields: []corev1.NodeSelectorRequirement{{Key: metav1.ObjectNameField, Operator: corev1.NodeSelectorOpIn, Values: []string{node}}},
	}
	return corev1.PodSpec{
		// A node name would bypass the scheduler.
		Affinity: &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{
			RequiredDuringSchedulingIgnoredDuringExecution: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{onNode}},
		}},
		Tolerations:   []corev1.Toleration{{Operator: corev1.TolerationOpExists}},
		RestartPolicy: corev1.RestartPolicyNever,
		// Without a grace period, the pod would vanish while it runs, and a kubelet can crash on that.
		TerminationGracePeriodSeconds: new(int64(1)),
		AutomountServiceAccountToken:  new(false),
		EnableServiceLinks:            new(false),
		SecurityContext: &corev1.PodSecurityContext{
			RunAsNonRoot:   new(true),
			RunAsUser:      new(pauseUser),
			RunAsGroup:     new(pauseUser),
			SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault},
		},
		Containers: []corev1.Container{{
			Name:            "pause",
			Image:           image,
			ImagePullPolicy: corev1.PullIfNotPresent,
			// A quota may require both. Without requests, the limits would be reserved.
			Resources: corev1.ResourceRequirements{
				Requests: corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("0"), corev1.ResourceMemory: resource.MustParse("0")},
				Limits:   corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("500m"), corev1.ResourceMemory: resource.MustParse("128Mi")},
			},
			SecurityContext: &corev1.SecurityContext{
				AllowPrivilegeEscalation: new(false),
				ReadOnlyRootFilesystem:   new(true),
				Capabilities:             &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}},
			},
		}},
	}
}
