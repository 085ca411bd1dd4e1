package kube

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"ichor.maesh.dev/kube/workload"
)

// shortRun is the longest run of a container whose end counts as a crash.
const shortRun = 2 * time.Minute

// workloadPod summarizes a pod. Its cause stays the same throughout a crash loop, because each new
// message is a state write.
func workloadPod(object *corev1.Pod) workload.Pod {
	status := object.Status
	pod := workload.Pod{Owner: ownerOf(object), Name: clean(object.Name), Node: clean(object.Spec.NodeName), Created: object.CreationTimestamp.Time,
		Leaving: object.DeletionTimestamp != nil || hasStopped(object),
		Started: status.Phase == corev1.PodRunning}
	pod.Ended = hasEnded(object)
	pod.Rejected = pod.Ended && wasRejected(status)
	var ids, crashed, waiting, unready string
	for _, c := range slices.Concat(status.InitContainerStatuses, status.ContainerStatuses) {
		ids += c.ContainerID
		pod.Restarts = max(pod.Restarts, int(c.RestartCount))
		pod.Started = pod.Started || c.State.Waiting == nil || c.RestartCount > 0
		switch exit, w := lastExit(c), c.State.Waiting; {
		case exit != nil:
			crashed = cmp.Or(crashed, fmt.Sprintf("container %s exits with code %d (%s)", c.Name, exit.ExitCode, cmp.Or(exit.Reason, "Error")))
			if run := exit.FinishedAt.Sub(exit.StartedAt.Time); c.State.Running != nil && run < shortRun {
				pod.Restarted, pod.LastRun = c.State.Running.StartedAt.Time, run
			}
		case w != nil:
			waiting = cmp.Or(waiting, fmt.Sprintf("container %s waits in %s", c.Name, strings.Replace(w.Reason, "ErrImagePull", "ImagePullBackOff", 1)))
		case !c.Ready:
			unready = cmp.Or(unready, fmt.Sprintf("container %s is not ready", c.Name))
		}
	}
	pod.Crashed = crashed != ""
	if ids != "" {
		pod.Containers = fmt.Sprintf("%.4x", sha256.Sum256([]byte(ids)))
	}
	unscheduled := ""
	for _, c := range status.Conditions {
		pod.Ready = pod.Ready || c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue && !pod.Leaving
		if c.Type == corev1.PodScheduled && c.Status == corev1.ConditionFalse {
			unscheduled = "it cannot be scheduled: " + c.Message
		}
	}
	pod.Cause = clean(cmp.Or(status.Message, unscheduled, crashed, unready, waiting, "it is "+strings.ToLower(string(status.Phase))))
	return pod
}

// readySince returns when a Ready pod last became so. A quick restart may leave the condition unchanged.
func readySince(pod *corev1.Pod) (since time.Time) {
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodReady {
			since = c.LastTransitionTime.Time
		}
	}
	for _, c := range pod.Status.ContainerStatuses {
		if running := c.State.Running; running != nil && running.StartedAt.After(since) {
			since = running.StartedAt.Time
		}
	}
	return since
}

// lastExit returns how a container last ended, unless it had finished its work or its machine went down.
func lastExit(c corev1.ContainerStatus) *corev1.ContainerStateTerminated {
	exit := cmp.Or(c.State.Terminated, c.LastTerminationState.Terminated)
	if exit == nil || exit.Reason == "Unknown" || c.State.Terminated != nil && c.Ready {
		return nil
	}
	return exit
}

func hasStopped(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodFailed || pod.Status.Phase == corev1.PodSucceeded
}

// hasEnded returns Pod.Ended. A pod that its kubelet kills is often Succeeded, without a reason.
func hasEnded(pod *corev1.Pod) bool {
	if !hasStopped(pod) || pod.DeletionTimestamp != nil {
		return false
	}
	// KubeVirt leaves a completed pod behind when a virtual machine migrates or shuts down.
	completed := mayComplete(pod) && pod.Status.Phase == corev1.PodSucceeded && pod.Status.Reason == ""
	return !completed
}

// wasRejected reports whether a kubelet refused a pod for a reason that a harmless reboot does not cause.
func wasRejected(status corev1.PodStatus) bool {
	switch {
	case !strings.HasPrefix(status.Message, "Pod was rejected"):
		return false
	case status.Reason == "NodeShutdown":
		return false
	case status.Reason == "UnexpectedAdmissionError" && strings.Contains(status.Message, "device"):
		return false
	case strings.HasPrefix(status.Reason, "OutOf") && strings.Contains(status.Reason, "/"):
		return false // The reason names an extended resource.
	}
	return true
}
