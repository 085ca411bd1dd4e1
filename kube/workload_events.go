package kube

import (
	"context"
	"regexp"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"

	"ichor.maesh.dev/kube/workload"
)

// maxExplained bounds the pods whose events are read for one view.
const maxExplained = 5

// attemptDetails matches what differs between the events of two attempts, such as a sandbox's ID.
var attemptDetails = regexp.MustCompile(`^\(combined from similar events\): | "[0-9a-f]{64}"`)

// explain adds a warning to the cause of a pod that has not started on its Node. Only events tell
// why a volume is not mounted or a sandbox is not created.
func (r *workloadReader) explain(ctx context.Context, pod workload.Pod, object *corev1.Pod) workload.Pod {
	if pod.Started || pod.Leaving || pod.Node == "" {
		return pod
	}
	warning, known := r.warnings[object.UID]
	if !known && len(r.warnings) < maxExplained {
		warning = r.readWarning(ctx, object.ObjectMeta)
		r.warnings[object.UID] = warning
	}
	if warning != "" {
		pod.Cause += ": " + warning
		pod.Warned = true
	}
	return pod
}

// refusedPod matches the name of a pod that was not created, which differs between two attempts.
var refusedPod = regexp.MustCompile(`^.*?pods "[^"]*" is forbidden: `)

// explainMissing sets the Refusal of a queried owner that lacks pods, from its events.
func (r *workloadReader) explainMissing(ctx context.Context, kind string, meta metav1.ObjectMeta) {
	ref := ownerRef(kind, meta)
	owner, listed := r.view.Owners[ref]
	if !listed || !r.queried[ref] || len(r.warnings) >= maxExplained {
		return
	}
	r.warnings[meta.UID] = r.readWarning(ctx, meta)
	owner.Refusal = refusedPod.ReplaceAllString(r.warnings[meta.UID], "")
	r.view.Owners[ref] = owner
}

// replicaFailure returns the Refusal of a Deployment, which has it in its status.
func replicaFailure(o *appsv1.Deployment) string {
	for _, c := range o.Status.Conditions {
		if c.Type == appsv1.DeploymentReplicaFailure && c.Status == corev1.ConditionTrue {
			return clean(refusedPod.ReplaceAllString(c.Message, ""))
		}
	}
	return ""
}

// readWarning returns "" if the events cannot be read. That only gives a pod longer to start.
func (c *Client) readWarning(ctx context.Context, object metav1.ObjectMeta) string {
	ctx, cancel := c.call(ctx)
	defer cancel()
	selector := fields.Set{"involvedObject.uid": string(object.UID), "type": corev1.EventTypeWarning}
	events, err := c.api.CoreV1().Events(object.Namespace).List(ctx, metav1.ListOptions{Limit: pageSize, FieldSelector: selector.String()})
	if err != nil {
		return ""
	}
	return newestWarning(events.Items)
}

// newestWarning orders warnings by their first occurrence, so that repeated ones do not take turns.
func newestWarning(events []corev1.Event) string {
	events = slices.DeleteFunc(events, func(e corev1.Event) bool {
		return e.Reason == "FailedScheduling" || e.Message == "Error: ErrImagePull" || e.Message == "Error: ImagePullBackOff"
	})
	if len(events) == 0 {
		return ""
	}
	newest := slices.MaxFunc(events, func(a, b corev1.Event) int { return a.FirstTimestamp.Compare(b.FirstTimestamp.Time) })
	return clean(attemptDetails.ReplaceAllString(newest.Message, ""))
}
