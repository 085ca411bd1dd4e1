package kube

import (
	"context"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/problem/remedy"
)

// KubeProxy is the state of Talos's kube-proxy DaemonSet.
type KubeProxy struct {
	// UID is empty if there is no DaemonSet, it is being deleted, or another tool manages it.
	UID string
	// Needed is why Services still depend on it, with the remedy, or "".
	Needed string
	// Diagnosis is Needed as data.
	Diagnosis diag.Message
}

const (
	kubeProxyName     = "kube-proxy"
	ciliumName        = "cilium"
	ciliumConfig      = "cilium-config"
	ciliumReplacement = "kube-proxy-replacement"
)

// KubeProxy reads kube-proxy's DaemonSet, and checks whether Cilium has replaced it on every Node.
func (c *Client) KubeProxy(ctx context.Context) (proxy KubeProxy, err error) {
	const doing = "checking kube-proxy and its replacement"
	call, cancel := c.call(ctx)
	defer cancel()
	live, err := c.api.AppsV1().DaemonSets(metav1.NamespaceSystem).Get(call, kubeProxyName, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return proxy, nil
	} else if err != nil {
		return proxy, failure(doing, err)
	}
	metadata := &unstructured.Unstructured{}
	metadata.SetLabels(live.Labels)
	metadata.SetAnnotations(live.Annotations)
	metadata.SetManagedFields(live.ManagedFields)
	if live.DeletionTimestamp != nil || managedBy(metadata) != "" {
		return proxy, nil
	}
	found, err := c.readCilium(ctx)
	if err != nil {
		return proxy, failure(doing, err)
	}
	proxy.UID = string(live.UID)
	proxy.Needed, proxy.Diagnosis = display.Split(found.shortfall())
	return proxy, nil
}

// DeleteKubeProxy sends one deletion of the DaemonSet with the given UID. It first removes the
// DaemonSet from Talos's inventory, so that Talos creates it again when it is enabled again.
func (c *Client) DeleteKubeProxy(ctx context.Context, uid string) error {
	const doing, entry = "deleting the kube-proxy DaemonSet", `{"data":{"` + kubeProxyEntry + `":null}}`
	ctx, cancel := c.call(ctx)
	defer cancel()
	_, err := c.api.CoreV1().ConfigMaps(inventory.Namespace).Patch(ctx, inventory.Name, types.MergePatchType, []byte(entry), metav1.PatchOptions{})
	if err == nil || apierrors.IsNotFound(err) {
		err = c.api.AppsV1().DaemonSets(metav1.NamespaceSystem).Delete(ctx, kubeProxyName, *metav1.NewPreconditionDeleteOptions(uid))
	}
	if apierrors.IsNotFound(err) {
		return nil
	}
	return failure(doing, err)
}

// cilium is what shows whether Cilium handles Services. daemonSet is nil if it is not installed.
type cilium struct {
	daemonSet *appsv1.DaemonSet
	config    *corev1.ConfigMap
	pods      []corev1.Pod
	nodes     []Node
}

func (c *Client) readCilium(ctx context.Context) (found cilium, err error) {
	call, cancel := c.call(ctx)
	defer cancel()
	sets, err := c.api.AppsV1().DaemonSets("").List(call, metav1.ListOptions{FieldSelector: "metadata.name=" + ciliumName})
	if err != nil || len(sets.Items) == 0 {
		return found, err
	}
	found.daemonSet = &sets.Items[0]
	namespace := found.daemonSet.Namespace
	if found.config, err = c.api.CoreV1().ConfigMaps(namespace).Get(call, ciliumConfig, metav1.GetOptions{}); apierrors.IsNotFound(err) {
		found.config = &corev1.ConfigMap{}
	} else if err != nil {
		return found, err
	}
	found.pods, err = pages(ctx, c, c.api.CoreV1().Pods(namespace).List,
		metav1.ListOptions{LabelSelector: metav1.FormatLabelSelector(found.daemonSet.Spec.Selector)}, podItems)
	if err == nil {
		found.nodes, err = c.Nodes(ctx)
	}
	return found, err
}

// shortfall returns why Cilium does not replace kube-proxy on every Node, or diag.None.
func (c cilium) shortfall() diag.Message {
	if c.daemonSet == nil {
		return diag.New("no DaemonSet named cilium exists").
			With(remedy.Do("install Cilium with kubeProxyReplacement=true"))
	}
	set := c.daemonSet
	if mode := c.config.Data[ciliumReplacement]; mode != "true" && mode != "strict" {
		return diag.New("Cilium does not replace it").
			With(remedy.Do("set Cilium's Helm value kubeProxyReplacement=true"))
	}
	if !c.knowsAPIServer() {
		return diag.New("Cilium reaches the API through the kubernetes Service").
			With(remedy.Do("set its Helm values k8sServiceHost=localhost and k8sServicePort=7445"))
	}
	if set.Status.ObservedGeneration < set.Generation || set.Status.UpdatedNumberScheduled < set.Status.DesiredNumberScheduled {
		return diag.New("Cilium's DaemonSet has not finished rolling out")
	}
	enabled, started := c.enabledAt(), map[string]time.Time{}
	for _, pod := range c.pods {
		ready := slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
			return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
		})
		if ready && pod.DeletionTimestamp == nil && metav1.IsControlledBy(&pod, set) {
			started[pod.Spec.NodeName] = pod.CreationTimestamp.Time
		}
	}
	var without, outdated []string
	for _, node := range c.nodes {
		if at, runs := started[node.Name]; !runs {
			without = append(without, node.Name)
		} else if at.Before(enabled) {
			outdated = append(outdated, node.Name)
		}
	}
	switch namespace := clean(set.Namespace); {
	case len(without) > 0:
		return diag.Newf("Cilium has no ready pod on %s", plural.List(without, 8)).
			With(remedy.Run("kubectl -n %s describe daemonset cilium", namespace).When("to find out why"))
	case len(outdated) > 0:
		return diag.Newf("Cilium's pods on %s are older than its config", plural.List(outdated, 8)).
			With(remedy.Run("kubectl -n %s rollout restart daemonset cilium", namespace))
	}
	return diag.None
}

// knowsAPIServer reports whether Cilium can start while no Service works.
func (c cilium) knowsAPIServer() bool {
	return c.config.Data["k8s-api-server-urls"] != "" || slices.ContainsFunc(c.daemonSet.Spec.Template.Spec.Containers, func(container corev1.Container) bool {
		return slices.ContainsFunc(container.Env, func(v corev1.EnvVar) bool { return v.Name == "KUBERNETES_SERVICE_HOST" })
	})
}

// enabledAt returns a time since which the config has enabled the replacement. Cilium reads the
// setting only at startup, and its chart does not restart the pods by default.
func (c cilium) enabledAt() time.Time {
	var writes []time.Time
	for _, manager := range c.config.ManagedFields {
		if manager.Time != nil && manager.FieldsV1 != nil && strings.Contains(manager.FieldsV1.String(), `"f:`+ciliumReplacement+`"`) {
			writes = append(writes, manager.Time.Time)
		}
	}
	if len(writes) == 0 {
		return c.config.CreationTimestamp.Time
	}
	return slices.MinFunc(writes, time.Time.Compare) // A new value would have removed the other managers.
}
