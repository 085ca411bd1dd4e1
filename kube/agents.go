package kube

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// agentDaemonSets are those of kube-system whose pods write a node's forwarding from what they watch: kube-proxy, and the network plugins
// that watch Services and Nodes.
func agentDaemonSets() []string { return []string{"cilium", "kube-flannel", "kube-proxy"} }

// Agent is a pod of a known CNI or kube-proxy DaemonSet. Its strings are sanitized for display.
type Agent struct {
	// DaemonSet owns the pod and recreates it after deletion.
	DaemonSet string
	// Name and UID identify the pod. Actions never affect a replacement with the same name.
	Name, UID string
	// Node is empty until the pod is scheduled.
	Node string
	// Created is the creation time, by the API server's clock.
	Created time.Time
	Ready   bool
	// Going reports whether the pod is terminating.
	Going bool
}

// Agents returns the pods of any known CNI and kube-proxy DaemonSets in kube-system, sorted by
// DaemonSet, node and name.
func (c *Client) Agents(ctx context.Context) ([]Agent, error) {
	pods, err := pages(ctx, c, c.api.CoreV1().Pods(metav1.NamespaceSystem).List, metav1.ListOptions{}, podItems)
	if err != nil {
		return nil, failure("reading the pods of "+metav1.NamespaceSystem, err)
	}
	var agents []Agent
	for i := range pods {
		owner := metav1.GetControllerOf(&pods[i])
		if owner != nil && owner.Kind == "DaemonSet" && slices.Contains(agentDaemonSets(), owner.Name) {
			agents = append(agents, agentOf(&pods[i], owner.Name))
		}
	}
	slices.SortFunc(agents, func(a, b Agent) int {
		return strings.Compare(a.DaemonSet+"\x00"+a.Node+"\x00"+a.Name, b.DaemonSet+"\x00"+b.Node+"\x00"+b.Name)
	})
	return agents, nil
}

func agentOf(pod *corev1.Pod, daemonSet string) Agent {
	agent := Agent{DaemonSet: daemonSet, Name: clean(pod.Name), UID: clean(string(pod.UID)), Node: clean(pod.Spec.NodeName),
		Created: pod.CreationTimestamp.Time, Going: pod.DeletionTimestamp != nil}
	for _, condition := range pod.Status.Conditions {
		if condition.Type == corev1.PodReady {
			agent.Ready = condition.Status == corev1.ConditionTrue && !agent.Going
		}
	}
	return agent
}

// DeleteAgent requests the deletion of a pod, with its own grace period, so that its DaemonSet
// recreates it. It does not wait. A missing, terminating or replaced pod counts as success. After
// [ErrUnavailable] the outcome is unknown, and retrying is safe.
func (c *Client) DeleteAgent(ctx context.Context, agent Agent) error {
	doing := "deleting the pod " + metav1.NamespaceSystem + "/" + agent.Name
	if agent.UID == "" {
		return errors.New(doing + ": its UID is unknown")
	}
	ctx, cancel := c.call(ctx)
	defer cancel()
	err := c.api.CoreV1().Pods(metav1.NamespaceSystem).Delete(ctx, agent.Name, *metav1.NewPreconditionDeleteOptions(agent.UID))
	if apierrors.IsNotFound(err) || apierrors.IsConflict(err) {
		return nil
	}
	return failure(doing, err)
}
