package kubeapi

import (
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	resourcev1 "k8s.io/api/resource/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
)

// object is any Kubernetes object.
type object interface {
	runtime.Object
	metav1.Object
}

// resource is one kind that the API serves.
type resource struct {
	group, version string
	kind, plural   string
	short          []string
	namespaced     bool
	// prefix is where etcd has the objects, as in Kubernetes.
	prefix string
	empty  func() object
	// status says that there is a status subresource, which the object itself doesn't change.
	status bool
	// blind says that an update without a resource version is taken.
	blind bool
	// encryptionKey is set for Secrets.
	encryptionKey *[32]byte
	// fields are what a field selector may name beside metadata.
	fields func(object) fields.Set
}

const registry = "/registry/"

// resources are all the kinds that the API serves.
func resources(secretsKey *[32]byte) []*resource {
	return append(storedOnly(), []*resource{
		{
			version: "v1", kind: "Node", plural: "nodes", short: []string{"no"}, prefix: registry + "minions/", status: true, blind: true,
			empty: func() object { return &corev1.Node{} },
		},
		{
			version: "v1", kind: "Namespace", plural: "namespaces", short: []string{"ns"}, prefix: registry + "namespaces/", blind: true,
			empty: func() object { return &corev1.Namespace{} },
		},
		{
			version: "v1", kind: "Pod", plural: "pods", short: []string{"po"}, namespaced: true, prefix: registry + "pods/", status: true, blind: true,
			empty: func() object { return &corev1.Pod{} },
			fields: func(o object) fields.Set {
				pod := o.(*corev1.Pod)
				return fields.Set{"spec.nodeName": pod.Spec.NodeName, "status.phase": string(pod.Status.Phase)}
			},
		},
		{
			group: coordinationv1.GroupName, version: "v1", kind: "Lease", plural: "leases", namespaced: true, prefix: registry + "leases/",
			empty: func() object { return &coordinationv1.Lease{} },
		},
		{
			group: policyv1.GroupName, version: "v1", kind: "PodDisruptionBudget", plural: "poddisruptionbudgets", short: []string{"pdb"},
			namespaced: true, prefix: registry + "poddisruptionbudgets/", status: true,
			empty: func() object { return &policyv1.PodDisruptionBudget{} },
		},
		{
			group: appsv1.GroupName, version: "v1", kind: "DaemonSet", plural: "daemonsets", short: []string{"ds"}, namespaced: true,
			prefix: registry + "daemonsets/", status: true, blind: true, empty: func() object { return &appsv1.DaemonSet{} },
		},
		{
			group: appsv1.GroupName, version: "v1", kind: "ReplicaSet", plural: "replicasets", short: []string{"rs"}, namespaced: true,
			prefix: registry + "replicasets/", status: true, blind: true, empty: func() object { return &appsv1.ReplicaSet{} },
		},
		{
			group: appsv1.GroupName, version: "v1", kind: "Deployment", plural: "deployments", namespaced: true,
			prefix: registry + "deployments/", status: true, blind: true, empty: func() object { return &appsv1.Deployment{} },
		},
		{
			version: "v1", kind: "ConfigMap", plural: "configmaps", namespaced: true, prefix: registry + "configmaps/", blind: true,
			empty: func() object { return &corev1.ConfigMap{} },
		},
		{
			version: "v1", kind: "Secret", plural: "secrets", namespaced: true, prefix: registry + "secrets/", blind: true, encryptionKey: secretsKey,
			empty: func() object { return &corev1.Secret{} },
		},
		{
			group: rbacv1.GroupName, version: "v1", kind: "ClusterRole", plural: "clusterroles", prefix: registry + "clusterroles/", blind: true,
			empty: func() object { return &rbacv1.ClusterRole{} },
		},
		{
			group: rbacv1.GroupName, version: "v1", kind: "ClusterRoleBinding", plural: "clusterrolebindings", prefix: registry + "clusterrolebindings/", blind: true,
			empty: func() object { return &rbacv1.ClusterRoleBinding{} },
		},
		{
			group: storagev1.GroupName, version: "v1", kind: "VolumeAttachment", plural: "volumeattachments", prefix: registry + "volumeattachments/",
			empty: func() object { return &storagev1.VolumeAttachment{} },
		},
	}...)
}

// definitionKind keeps only its metadata, and defines nothing.
var definitionKind = schema.GroupVersionKind{Group: "apiextensions.k8s.io", Version: "v1", Kind: "CustomResourceDefinition"}

// storedOnly are the kinds that a CNI or a GitOps controller is installed with, and those that
// the workload check lists. Nothing acts on them.
func storedOnly() (all []*resource) {
	add := func(group, kind, plural string, namespaced bool, empty object) {
		all = append(all, &resource{group: group, version: "v1", kind: kind, plural: plural, namespaced: namespaced, prefix: registry + plural + "/",
			blind: true, empty: func() object { return empty.DeepCopyObject().(object) }})
	}
	add("", "ServiceAccount", "serviceaccounts", true, &corev1.ServiceAccount{})
	add("", "Service", "services", true, &corev1.Service{})
	add("", "ResourceQuota", "resourcequotas", true, &corev1.ResourceQuota{})
	add(rbacv1.GroupName, "Role", "roles", true, &rbacv1.Role{})
	add(rbacv1.GroupName, "RoleBinding", "rolebindings", true, &rbacv1.RoleBinding{})
	add(appsv1.GroupName, "StatefulSet", "statefulsets", true, &appsv1.StatefulSet{})
	add(batchv1.GroupName, "Job", "jobs", true, &batchv1.Job{})
	add(networkingv1.GroupName, "NetworkPolicy", "networkpolicies", true, &networkingv1.NetworkPolicy{})
	add(schedulingv1.GroupName, "PriorityClass", "priorityclasses", false, &schedulingv1.PriorityClass{})
	add(storagev1.GroupName, "StorageClass", "storageclasses", false, &storagev1.StorageClass{})
	add(storagev1.GroupName, "CSINode", "csinodes", false, &storagev1.CSINode{})
	add(resourcev1.GroupName, "ResourceSlice", "resourceslices", false, &resourcev1.ResourceSlice{})
	add(definitionKind.Group, definitionKind.Kind, "customresourcedefinitions", false, &metav1.PartialObjectMetadata{})
	return all
}

func (r *resource) groupVersion() schema.GroupVersion {
	return schema.GroupVersion{Group: r.group, Version: r.version}
}

func (r *resource) groupVersionKind() schema.GroupVersionKind {
	return r.groupVersion().WithKind(r.kind)
}

func (r *resource) groupResource() schema.GroupResource {
	return schema.GroupResource{Group: r.group, Resource: r.plural}
}

func (r *resource) singular() string { return strings.ToLower(r.kind) }

// key is where etcd has an object.
func (r *resource) key(namespace, name string) string {
	if r.namespaced {
		return r.prefix + namespace + "/" + name
	}
	return r.prefix + name
}

// under is where etcd has the objects of a namespace, of all when none is given.
func (r *resource) under(namespace string) string {
	if r.namespaced && namespace != "" {
		return r.prefix + namespace + "/"
	}
	return r.prefix
}

// matches says whether an object is one that the selectors ask for.
func (r *resource) matches(o object, s selectors) bool {
	if !s.labels.Matches(labelSet(o)) {
		return false
	}
	if s.fields.Empty() {
		return true
	}
	set := fields.Set{"metadata.name": o.GetName(), "metadata.namespace": o.GetNamespace()}
	if r.fields != nil {
		for name, value := range r.fields(o) {
			set[name] = value
		}
	}
	return s.fields.Matches(set)
}

// knowsField says whether a field selector may name a field.
func (r *resource) knowsField(name string) bool {
	if name == "metadata.name" || name == "metadata.namespace" {
		return true
	}
	if r.fields == nil {
		return false
	}
	_, ok := r.fields(r.empty())[name]
	return ok
}

// newScheme knows every kind that a client may send.
func newScheme() (*runtime.Scheme, serializer.CodecFactory, error) {
	s := runtime.NewScheme()
	for _, add := range []func(*runtime.Scheme) error{
		corev1.AddToScheme, coordinationv1.AddToScheme, policyv1.AddToScheme, appsv1.AddToScheme, storagev1.AddToScheme, rbacv1.AddToScheme,
		batchv1.AddToScheme, networkingv1.AddToScheme, schedulingv1.AddToScheme, resourcev1.AddToScheme,
	} {
		if err := add(s); err != nil {
			return nil, serializer.CodecFactory{}, err
		}
	}
	s.AddKnownTypeWithName(definitionKind, &metav1.PartialObjectMetadata{})
	metav1.AddToGroupVersion(s, schema.GroupVersion{Version: "v1"})
	return s, serializer.NewCodecFactory(s), nil
}
