package harness

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// GPU is the device of a Node with a [Platform].
const GPU corev1.ResourceName = "example.com/gpu"

// Platform is what a machine's system does to its pods.
type Platform struct {
	GPUs int64
	// Crashes and Stuck are label values of app. Those pods exit at once, or never start.
	Crashes, Stuck string
}

// SetPlatform makes the kubelet follow a function, which may depend on the machine's Talos version.
func (k *Kubelet) SetPlatform(platform func() Platform) { k.platform.Store(&platform) }

// followPlatform reports the Node's devices, and returns the zero Platform if none is set.
func (k *Kubelet) followPlatform(ctx context.Context) Platform {
	current := k.platform.Load()
	if current == nil {
		return Platform{}
	}
	p, nodes := (*current)(), k.client.CoreV1().Nodes()
	node, err := nodes.Get(ctx, k.node.Name, metav1.GetOptions{})
	if err != nil {
		return p
	}
	if have, listed := node.Status.Allocatable[GPU]; !listed || have.Value() != p.GPUs {
		count := *resource.NewQuantity(p.GPUs, resource.DecimalSI)
		node.Status.Allocatable[GPU], node.Status.Capacity[GPU] = count, count
		_, _ = nodes.UpdateStatus(ctx, node, metav1.UpdateOptions{})
	}
	return p
}

// afflict gives a pod the status of the platform's fault, and reports whether it has one. A pod whose
// fault has ended is started again.
func (k *Kubelet) afflict(ctx context.Context, p Platform, pod *corev1.Pod) bool {
	app, afflicted := pod.Labels["app"], waits(pod)
	crashes, stuck := app != "" && app == p.Crashes, app != "" && app == p.Stuck && pod.Status.Phase == corev1.PodPending
	if pod.DeletionTimestamp != nil || !crashes && !stuck {
		if afflicted {
			pod.Status = corev1.PodStatus{Phase: corev1.PodPending, QOSClass: pod.Status.QOSClass}
		}
		return false
	}
	if afflicted {
		return true
	}
	container := corev1.ContainerStatus{Name: pod.Spec.Containers[0].Name, State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "ContainerCreating"}}}
	if crashes {
		pod.Status.Phase, container.State.Waiting.Reason, container.RestartCount = corev1.PodRunning, "CrashLoopBackOff", 3
		container.LastTerminationState.Terminated = &corev1.ContainerStateTerminated{ExitCode: 2, Reason: "Error"}
	} else {
		_, _ = k.client.CoreV1().Events(pod.Namespace).Create(ctx, &corev1.Event{
			ObjectMeta: metav1.ObjectMeta{GenerateName: pod.Name}, Type: corev1.EventTypeWarning, Reason: "FailedMount", Message: "MountVolume.MountDevice failed",
			InvolvedObject: corev1.ObjectReference{Kind: "Pod", Namespace: pod.Namespace, Name: pod.Name, UID: pod.UID}, LastTimestamp: metav1.NewTime(time.Now()),
		}, metav1.CreateOptions{})
	}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{container}
	pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionFalse}}
	_, _ = k.client.CoreV1().Pods(pod.Namespace).UpdateStatus(ctx, pod, metav1.UpdateOptions{})
	return true
}

func waits(pod *corev1.Pod) bool {
	return len(pod.Status.ContainerStatuses) > 0 && pod.Status.ContainerStatuses[0].State.Waiting != nil
}
