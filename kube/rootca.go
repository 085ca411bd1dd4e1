package kube

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"ichor.maesh.dev/internal/plural"
)

const (
	// rootCAConfigMap is where kube-controller-manager publishes the CA that pods trust.
	rootCAConfigMap = "kube-root-ca.crt"
	// annotationCA on a pod template holds the fingerprint of the CA that it was restarted for.
	annotationCA = "ichor.maesh.dev/kubernetes-ca"
)

// RestartSystemPods waits until new pods are given the CA with a fingerprint, and rolls out
// kube-proxy, the CNI and CoreDNS again. Repeating it for the same CA restarts nothing. It returns
// the other pods that started with an earlier CA, as namespace/name.
func (c *Client) RestartSystemPods(ctx context.Context, caFingerprint string) (older []string, err error) {
	published, err := c.awaitRootCA(ctx, caFingerprint)
	if err != nil {
		return nil, err
	}
	api, err := client.New(c.RESTConfig(), client.Options{})
	if err != nil {
		return nil, err
	}
	patch := client.RawPatch(types.MergePatchType, fmt.Appendf(nil, `{"spec":{"template":{"metadata":{"annotations":{%q:%q}}}}}`, annotationCA, caFingerprint))
	// New pods of a Deployment need the network, so the DaemonSets finish first.
	for _, group := range []struct {
		kind  string
		names []string
	}{{"DaemonSet", agentDaemonSets()}, {"Deployment", []string{"cilium-operator", "coredns"}}} {
		var restarted []*unstructured.Unstructured
		for _, name := range group.names {
			o := &unstructured.Unstructured{}
			o.SetGroupVersionKind(appsv1.SchemeGroupVersion.WithKind(group.kind))
			o.SetNamespace(metav1.NamespaceSystem)
			o.SetName(name)
			if err := api.Patch(ctx, o, patch); err == nil {
				restarted = append(restarted, o)
			} else if !apierrors.IsNotFound(err) {
				return nil, failure("restarting "+objectName(o), err)
			}
		}
		if err := c.awaitWorkloads(ctx, api, restarted); err != nil {
			return nil, err
		}
	}
	return c.podsStartedBefore(ctx, published)
}

// DescribeOlderPods formats the result of [Client.RestartSystemPods].
func DescribeOlderPods(older []string) string {
	const most = 20
	list := strings.Join(older[:min(len(older), most)], ", ")
	if len(older) > most {
		list += fmt.Sprintf(" and %d more", len(older)-most)
	}
	return fmt.Sprintf("%s started with the old CA and must be restarted to call the Kubernetes API: %s", plural.Of(len(older), "pod", "pods"), list)
}

// awaitRootCA returns when the CA was published, by the API server's clock.
func (c *Client) awaitRootCA(ctx context.Context, fingerprint string) (time.Time, error) {
	var last error
	for {
		published, err := c.rootCAPublished(ctx, fingerprint)
		if err == nil {
			return published, nil
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		select {
		case <-ctx.Done():
			return time.Time{}, failure("waiting for the ConfigMap "+rootCAConfigMap, last)
		case <-time.After(2 * workloadPoll):
		}
	}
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
	for block, rest := pem.Decode([]byte(found.Data["ca.crt"])); block != nil; block, rest = pem.Decode(rest) {
		if sum := sha256.Sum256(block.Bytes); hex.EncodeToString(sum[:]) == fingerprint {
			return published, nil
		}
	}
	return time.Time{}, errors.New("kube-controller-manager has not published the new CA")
}

// podsStartedBefore lists the pods that mount the root CA and have a container older than since.
func (c *Client) podsStartedBefore(ctx context.Context, since time.Time) ([]string, error) {
	names, err := pages(ctx, c, func(ctx context.Context, options metav1.ListOptions) (names []string, next string, err error) {
		page, err := c.api.CoreV1().Pods(metav1.NamespaceAll).List(ctx, options)
		if err != nil {
			return nil, "", err
		}
		for _, pod := range page.Items {
			older := slices.ContainsFunc(pod.Status.ContainerStatuses, func(s corev1.ContainerStatus) bool {
				return s.State.Running != nil && !s.State.Running.StartedAt.After(since)
			})
			if older && pod.DeletionTimestamp == nil && slices.ContainsFunc(pod.Spec.Volumes, mountsRootCA) {
				names = append(names, clean(pod.Namespace+"/"+pod.Name))
			}
		}
		return names, page.Continue, nil
	}, metav1.ListOptions{})
	return names, failure("listing pods", err)
}

func mountsRootCA(volume corev1.Volume) bool {
	return volume.Projected != nil && slices.ContainsFunc(volume.Projected.Sources, func(s corev1.VolumeProjection) bool {
		return s.ConfigMap != nil && s.ConfigMap.Name == rootCAConfigMap
	})
}
