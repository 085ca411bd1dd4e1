package kube

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// Talos lists the keys that it manages in these annotations. It would try to remove a key that
// moved from its config to Ichor, and a worker's refused attempt blocks all its Node updates.
const (
	talosLabels = "talos.dev/owned-labels"
	talosTaints = "talos.dev/owned-taints"
)

// metadataOf returns the value of Node.Metadata.
func metadataOf(object *corev1.Node) []string {
	var entries []string
	for key, value := range object.Labels {
		entries = append(entries, key+"="+value)
	}
	for _, taint := range object.Spec.Taints {
		entries = append(entries, taint.ToString())
	}
	slices.Sort(entries)
	return entries
}

// UpdateNode sets and removes labels and taints, given as in Node.Metadata. It keeps all others.
func (c *Client) UpdateNode(ctx context.Context, node Node, set, remove []string) error {
	_, err := c.change(ctx, "updating the labels and taints of "+node.Name, node, func(*corev1.Node) (nodePatch, error) {
		return metadataPatch{set: set, remove: remove}, nil
	})
	return err
}

type metadataPatch struct{ set, remove []string }

func (p metadataPatch) body(object *corev1.Node) ([]byte, error) {
	labels := map[string]any{}
	for key, value := range object.Labels {
		if slices.Contains(p.remove, key+"="+value) {
			labels[key] = nil
		}
	}
	taints := slices.DeleteFunc(slices.Clone(object.Spec.Taints), func(t corev1.Taint) bool {
		return slices.Contains(p.remove, t.ToString())
	})
	taken := map[string][]string{}
	for _, entry := range p.set {
		pair, effect, isTaint := strings.Cut(entry, ":")
		key, value, _ := strings.Cut(pair, "=")
		if !isTaint {
			labels[key], taken[talosLabels] = value, append(taken[talosLabels], key)
			continue
		}
		taken[talosTaints] = append(taken[talosTaints], key)
		taint := corev1.Taint{Key: key, Value: value, Effect: corev1.TaintEffect(effect)}
		if n := slices.IndexFunc(taints, func(t corev1.Taint) bool { return t.MatchTaint(&taint) }); n >= 0 {
			taints[n].Value = value
		} else {
			taints = append(taints, taint)
		}
	}
	annotations := map[string]string{}
	for annotation, keys := range taken {
		var owned []string
		if json.Unmarshal([]byte(object.Annotations[annotation]), &owned) != nil {
			continue
		}
		left, err := json.Marshal(slices.DeleteFunc(owned, func(key string) bool { return slices.Contains(keys, key) }))
		if err != nil {
			return nil, err
		}
		annotations[annotation] = string(left)
	}
	return json.Marshal(map[string]any{
		"metadata": map[string]any{"uid": object.UID, "resourceVersion": object.ResourceVersion, "labels": labels, "annotations": annotations},
		"spec":     map[string]any{"taints": taints},
	})
}
