package kube

import (
	"context"
	"encoding/json"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// readAtStart maps Talos's DaemonSets to the ConfigMap that their pods read only when they start.
var readAtStart = map[string]string{"kube-proxy": "kubeconfig-in-cluster", "kube-flannel": "kube-flannel-cfg"}

const (
	// annotationRestartPending marks a DaemonSet before its ConfigMap changes, so that an interrupted
	// sync does not lose the restart.
	annotationRestartPending = "ichor.maesh.dev/restart-pending"
	annotationRestartedFor   = "ichor.maesh.dev/restarted-for"
)

// markRestarts marks the DaemonSets whose ConfigMap is about to change. It returns all that have the mark.
func (s *manifestSurvey) markRestarts(ctx context.Context) (marked []*appsv1.DaemonSet, _ error) {
	for _, o := range s.existing {
		configMap := readAtStart[o.GetName()]
		if o.GetKind() != "DaemonSet" || o.GetNamespace() != metav1.NamespaceSystem || configMap == "" {
			continue
		}
		live := &appsv1.DaemonSet{}
		if err := s.api.Get(ctx, client.ObjectKeyFromObject(o), live); err != nil {
			return nil, err
		}
		if slices.Contains(s.changedConfigMaps, client.ObjectKey{Namespace: metav1.NamespaceSystem, Name: configMap}) {
			if err := s.patch(ctx, live, annotate(annotationRestartPending, "true")); err != nil {
				return nil, err
			}
		}
		if live.Annotations[annotationRestartPending] != "" {
			marked = append(marked, live)
		}
	}
	return marked, nil
}

// restart rolls the pods and removes the mark in one write.
func (s *manifestSurvey) restart(ctx context.Context, marked *appsv1.DaemonSet) error {
	patch := annotate(annotationRestartPending, nil)
	patch["spec"] = map[string]any{"template": annotate(annotationRestartedFor, marked.ResourceVersion)}
	return s.patch(ctx, marked, patch)
}

func annotate(key string, value any) map[string]any {
	return map[string]any{"metadata": map[string]any{"annotations": map[string]any{key: value}}}
}

func (s *manifestSurvey) patch(ctx context.Context, o client.Object, patch map[string]any) error {
	body, err := json.Marshal(patch)
	if err != nil {
		return err
	}
	return s.api.Patch(ctx, o, client.RawPatch(types.MergePatchType, body))
}

// changesData reports whether applying a ConfigMap changes any value.
func changesData(desired, live *unstructured.Unstructured) bool {
	want, _, _ := unstructured.NestedStringMap(desired.Object, "data")
	have, _, _ := unstructured.NestedStringMap(live.Object, "data")
	for key, value := range want {
		if have[key] != value {
			return true
		}
	}
	return false
}
