package healthgate

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/kube/storage/live"
	"ichor.maesh.dev/schema"
)

// Detected is the result of a search for a cluster's storage systems. Each system that was found
// gets its gate, unless the cluster declares one or has the annotation ungated-storage.
type Detected struct {
	Systems live.Systems
	// Problem is why the systems are unknown, or "" if they are known.
	Problem string
}

// Ungated reports whether a cluster waits only for the storage that it declares.
func Ungated(cluster *schema.TalosCluster) bool {
	_, ungated := cluster.Metadata.Annotations[schema.AnnotationUngatedStorage]
	return ungated
}

// Request returns the request for the declared and the detected gates of a cluster.
func (d Detected) Request(cluster *schema.TalosCluster) Request {
	r := Request{Spec: cluster.Spec.Rollout}
	if Ungated(cluster) || d.Systems.None() {
		return r
	}
	storage := *cmp.Or(r.Spec.Storage, &schema.StorageSpec{})
	r.Spec.Storage = &storage
	if storage.Longhorn == nil && d.Systems.Longhorn != "" {
		storage.Longhorn = &schema.LonghornSpec{Namespace: d.Systems.Longhorn}
	}
	if len(d.Systems.Ceph) == 0 {
		return r
	}
	if storage.RookCeph == nil {
		storage.RookCeph = &schema.RookCephSpec{Namespace: d.Systems.Ceph[0]}
	}
	r.OtherCeph = slices.DeleteFunc(slices.Clone(d.Systems.Ceph), func(namespace string) bool {
		return namespace == storage.RookCeph.NamespaceOrDefault()
	})
	return r
}

// Unknown reports whether the cluster may run storage that should be waited for, and has no gate.
func (d Detected) Unknown(cluster *schema.TalosCluster) bool {
	return d.Problem != "" && !Ungated(cluster)
}

// Result is that of the gate [Detection], which is closed while the systems are unknown.
func (d Detected) Result() Result {
	return closed("cannot tell whether the cluster runs Longhorn or Ceph: %s", d.Problem)
}

// HasStorage reports whether a spec has a gate for Longhorn or Ceph.
func HasStorage(spec schema.RolloutSpec) bool {
	return spec.Storage != nil && (spec.Storage.Longhorn != nil || spec.Storage.RookCeph != nil)
}

// IsStorage reports whether a gate is one of the built-in ones.
func IsStorage(gate string) bool {
	return slices.Contains([]string{Longhorn, Eviction, Ceph, Detection}, gate)
}
