package kube

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"ichor.maesh.dev/internal/text/plural"
)

const (
	// rootCAConfigMap is where kube-controller-manager publishes the CA that pods trust.
	rootCAConfigMap = "kube-root-ca.crt"
	// annotationCA on a pod template holds the fingerprint of the CA that it was restarted for.
	annotationCA = "ichor.maesh.dev/kubernetes-ca"
)

// RestartSystemPods waits until new pods are given the CA with a fingerprint, and rolls out
// kube-proxy, the CNI, CoreDNS and the approvers of kubelet serving certificates again. Repeating
// it for the same CA restarts nothing. It returns the other pods that started with an earlier CA,
// as namespace/name.
func (c *Client) RestartSystemPods(ctx context.Context, caFingerprint string) (older []string, err error) {
	published, err := c.awaitRootCA(ctx, caFingerprint)
	if err != nil {
		return nil, err
	}
	api, err := client.New(c.RESTConfig(), client.Options{})
	if err != nil {
		return nil, err
	}
	daemonSets, deployments, err := c.systemWorkloads(ctx)
	if err != nil {
		return nil, err
	}
	// New pods of a Deployment need the network, so the DaemonSets go first. One that is stuck must
	// leave time for the Deployments.
	first, cancel := context.WithCancel(ctx)
	if deadline, has := ctx.Deadline(); has {
		cancel()
		first, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
	}
	defer cancel()
	stuck := c.restartWorkloads(first, api, daemonSets, caFingerprint)
	if err := c.restartWorkloads(ctx, api, deployments, caFingerprint); err != nil {
		return nil, cmp.Or(stuck, err)
	}
	if stuck != nil {
		if err := c.restartWorkloads(ctx, api, daemonSets, caFingerprint); err != nil {
			return nil, err
		}
	}
	return c.podsStartedBefore(ctx, published)
}

// restartWorkloads annotates the pod templates with a CA and waits until they have rolled out.
func (c *Client) restartWorkloads(ctx context.Context, api client.Client, workloads []*unstructured.Unstructured, ca string) error {
	patch := client.RawPatch(types.MergePatchType, fmt.Appendf(nil, `{"spec":{"template":{"metadata":{"annotations":{%q:%q}}}}}`, annotationCA, ca))
	for _, o := range workloads {
		if err := api.Patch(ctx, o, patch); client.IgnoreNotFound(err) != nil {
			return failure("restarting "+objectName(o), err)
		}
	}
	return poll(ctx, 4*workloadPoll, func() (first error) {
		for _, o := range workloads {
			err := client.IgnoreNotFound(c.checkWorkload(ctx, api, o.DeepCopy()))
			if err != nil && o.GetKind() == "DaemonSet" {
				err = cmp.Or(c.replaceOutdatedPod(ctx, o, ca), err)
			}
			first = cmp.Or(first, failure(objectName(o)+" has not rolled out", err))
		}
		return first
	})
}

// DescribeOlderPods formats the result of [Client.RestartSystemPods].
func DescribeOlderPods(older []string) string {
	list := plural.List(older, 20)
	return fmt.Sprintf("%s started with the old CA and must be restarted to call the Kubernetes API: %s", plural.Of(len(older), "pod", "pods"), list)
}

// awaitRootCA returns when the CA was published, by the API server's clock.
func (c *Client) awaitRootCA(ctx context.Context, fingerprint string) (published time.Time, err error) {
	err = poll(ctx, 4*workloadPoll, func() (err error) {
		published, err = c.rootCAPublished(ctx, fingerprint)
		return err
	})
	return published, failure("waiting for the ConfigMap "+rootCAConfigMap, err)
}

func (c *Client) rootCAPublished(ctx context.Context, fingerprint string) (time.Time, error) {
	ctx, cancel := c.call(ctx)
	defer cancel()
	found, err := c.api.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, rootCAConfigMap, metav1.GetOptions{})
	if err != nil {
		return time.Time{}, err
	}
	published := found.CreationTimestamp.Time
	for _, write := range found.ManagedFields {
		if write.Time != nil && write.Time.After(published) {
			published = write.Time.Time
		}
	}
	if slices.Contains(fingerprints(found.Data["ca.crt"]), fingerprint) {
		return published, nil
	}
	return time.Time{}, errors.New("kube-controller-manager has not published the new CA")
}

// podsStartedBefore lists the pods that mount the root CA and have a container older than since.
func (c *Client) podsStartedBefore(ctx context.Context, since time.Time) ([]string, error) {
	names, err := pages(ctx, c, c.api.CoreV1().Pods(metav1.NamespaceAll).List, metav1.ListOptions{},
		func(page *corev1.PodList) (names []string) {
			for _, pod := range page.Items {
				older := slices.ContainsFunc(pod.Status.ContainerStatuses, func(s corev1.ContainerStatus) bool {
					return s.State.Running != nil && !s.State.Running.StartedAt.After(since)
				})
				if older && pod.DeletionTimestamp == nil && slices.ContainsFunc(pod.Spec.Volumes, mountsRootCA) {
					names = append(names, clean(pod.Namespace+"/"+pod.Name))
				}
			}
			return names
		})
	return names, failure("listing pods", err)
}

func mountsRootCA(volume corev1.Volume) bool {
	return volume.Projected != nil && slices.ContainsFunc(volume.Projected.Sources, func(s corev1.VolumeProjection) bool {
		return s.ConfigMap != nil && s.ConfigMap.Name == rootCAConfigMap
	})
}
