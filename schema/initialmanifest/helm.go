package initialmanifest

import (
	"cmp"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// Helm adopts an existing object only if it has all of these.
const (
	helmLabel     = "app.kubernetes.io/managed-by"
	helmRelease   = "meta.helm.sh/release-name"
	helmNamespace = "meta.helm.sh/release-namespace"
)

const helmHook = "helm.sh/hook"

// SetHelmRelease marks the object as part of a release.
func (o Object) SetHelmRelease(namespace, release string) {
	o.setMetadata("labels", helmLabel, "Helm")
	o.setMetadata("annotations", helmRelease, release)
	o.setMetadata("annotations", helmNamespace, namespace)
}

// setMetadata also works where a chart has rendered an empty map as null.
func (o Object) setMetadata(field, key, value string) {
	metadata := o.Object["metadata"].(map[string]any) // It has the name.
	entries, _ := metadata[field].(map[string]any)
	if entries == nil {
		entries = map[string]any{}
	}
	entries[key], metadata[field] = value, entries
}

// Annotation returns an annotation, or "".
func (o Object) Annotation(key string) string {
	value, _, _ := unstructured.NestedString(o.Object, "metadata", "annotations", key)
	return value
}

// DefaultedNamespace returns the object's namespace, if its kind has one. Charts may leave it to
// the release.
func (o Object) DefaultedNamespace() string {
	return cmp.Or(o.GetNamespace(), o.Annotation(helmNamespace), metav1.NamespaceDefault)
}

// fieldManager is the annotation that overrides an object's field manager. That manager's first
// apply removes it.
const fieldManager = "ichor.maesh.dev/field-manager"

// FieldManager returns the manager of the tool that takes the object over. Under any other name,
// the tool would share each field with that manager, and could never remove one.
func (o Object) FieldManager() string {
	if o.Annotation(helmRelease) != "" {
		return cmp.Or(o.Annotation(fieldManager), "helm")
	}
	return cmp.Or(o.Annotation(fieldManager), "kubectl")
}

// SetSuccessor records the field manager of a tool, unless the default suits it.
func SetSuccessor(objects []Object, tool string, release bool) error {
	manager := map[string]string{"argocd": "argocd-controller", "flux": "helm-controller"}[tool]
	switch {
	case tool == "", tool == "helm" && release, tool == "flux" && !release: // Flux's kustomize-controller takes over from kubectl.
		return nil
	case manager == "":
		return fmt.Errorf("--successor %q is not flux, argocd, or helm with --helm-release", tool)
	}
	for _, o := range objects {
		o.setMetadata("annotations", fieldManager, manager)
	}
	return nil
}

// InNamespace sets the namespace of the objects that have none, and adds the Namespace unless others
// declares it. Only the API knows the scope of most kinds, so the agent ignores a surplus namespace.
func InNamespace(objects, others []Object, namespace string) []Object {
	for _, o := range objects {
		if o.GetNamespace() == "" && !slices.Contains([]string{"Namespace", "CustomResourceDefinition", "ClusterRole", "ClusterRoleBinding"}, o.GetKind()) {
			o.SetNamespace(namespace)
		}
	}
	return withNamespace(objects, others, namespace)
}

func withNamespace(objects, others []Object, namespace string) []Object {
	declared := slices.ContainsFunc(slices.Concat(objects, others), func(o Object) bool { return o.GetKind() == "Namespace" && o.GetName() == namespace })
	if len(objects) == 0 || declared || slices.Contains([]string{"default", "kube-system", "kube-public", "kube-node-lease"}, namespace) {
		return objects
	}
	return slices.Insert(objects, 0, Object{Unstructured: &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "v1", "kind": "Namespace", "metadata": map[string]any{"name": namespace}}}})
}

// LacksNamespace reports whether the object is part of a workload, and would land in the default
// namespace without naming it.
func (o Object) LacksNamespace() bool {
	return o.GetNamespace()+o.Annotation(helmNamespace) == "" && slices.Contains([]string{"Pod", "Deployment", "ReplicaSet", "StatefulSet",
		"DaemonSet", "Job", "CronJob", "Service", "ServiceAccount", "ConfigMap", "Secret"}, o.GetKind())
}
