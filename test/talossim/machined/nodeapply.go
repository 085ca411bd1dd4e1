package machined

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// applyNode writes the config's labels, annotations and taints to the Node, and removes Talos's own
// cordon once the machine has booted. As in Talos (controllers/k8s/node_apply.go) this is a single
// update, so one refused field blocks all the others. It returns the latest Node.
func (k *kubelet) applyNode(ctx context.Context, c *kubeClient, p config.Provider, node *corev1.Node) *corev1.Node {
	next, booted := configuredNode(p, node), k.inOrder.Load()
	if !k.booted && booted && !k.m.status.leaving() && next.Annotations[constants.AnnotationCordonedKey] != "" {
		next.Spec.Unschedulable = false
		delete(next.Annotations, constants.AnnotationCordonedKey)
	}
	if !equality.Semantic.DeepEqual(node, next) {
		var err error
		if next, err = c.talos.CoreV1().Nodes().Update(ctx, next, metav1.UpdateOptions{}); err != nil {
			k.m.log.Debug("applying the config to the Node", "err", err)
			return node
		}
	}
	k.booted = k.booted || booted
	return next
}

// configuredNode returns a copy of node with the labels, annotations and taints of the config.
func configuredNode(p config.Provider, node *corev1.Node) *corev1.Node {
	next := node.DeepCopy()
	next.Labels, next.Annotations = copyOf(node.Labels), copyOf(node.Annotations)
	applyOwned(next, constants.AnnotationOwnedLabels, next.Labels, p.K8sNodeConfig().Labels())
	applyOwned(next, constants.AnnotationOwnedAnnotations, next.Annotations, p.K8sNodeConfig().Annotations())

	var taints []corev1.Taint
	for key, text := range p.K8sNodeConfig().Taints() {
		value, effect, found := strings.Cut(text, ":")
		if !found {
			value, effect = "", text
		}
		taints = append(taints, corev1.Taint{Key: key, Value: value, Effect: corev1.TaintEffect(effect)})
	}
	before := taintsByKey(node.Spec.Taints)
	after := maps.Clone(before)
	applyOwned(next, constants.AnnotationOwnedTaints, after, taintsByKey(taints))
	// Unchanged taints keep their order: NodeRestriction takes a reordering for a change.
	next.Spec.Taints = slices.DeleteFunc(next.Spec.Taints, func(t corev1.Taint) bool { return before[t.Key] != after[t.Key] })
	for _, key := range slices.Sorted(maps.Keys(after)) {
		if before[key] != after[key] {
			next.Spec.Taints = append(next.Spec.Taints, after[key])
		}
	}
	return next
}

// applyOwned brings the entries that Talos owns to their desired values, and records their names
// in an annotation of node. Talos takes over an entry only if it is absent or already as desired.
func applyOwned[V comparable](node *corev1.Node, annotation string, current, desired map[string]V) {
	var before, owned []string
	_ = json.Unmarshal([]byte(node.Annotations[annotation]), &before) // absent while Talos owns nothing
	for _, name := range before {
		delete(current, name)
	}
	for _, name := range slices.Sorted(maps.Keys(desired)) {
		if value, exists := current[name]; !exists || value == desired[name] {
			current[name], owned = desired[name], append(owned, name)
		}
	}
	delete(node.Annotations, annotation)
	if len(owned) > 0 {
		data, _ := json.Marshal(owned) // strings always encode
		node.Annotations[annotation] = string(data)
	}
}

func controlPlaneTaints(p config.Provider) []corev1.Taint {
	if !p.Machine().Type().IsControlPlane() || p.K8sNodeConfig().Taints()[constants.LabelNodeRoleControlPlane] == "" {
		return nil
	}
	return []corev1.Taint{{Key: constants.LabelNodeRoleControlPlane, Effect: corev1.TaintEffectNoSchedule}}
}

func taintsByKey(taints []corev1.Taint) map[string]corev1.Taint {
	out := map[string]corev1.Taint{}
	for _, t := range taints {
		t.TimeAdded = nil
		out[t.Key] = t
	}
	return out
}

// copyOf is maps.Clone with a result that is never nil.
func copyOf(m map[string]string) map[string]string { return maps.Collect(maps.All(m)) }
