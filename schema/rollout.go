package schema

import (
	"cmp"
	"time"
)

// The values of rollout.rebootMode. RebootModeDefault is Talos's name for RebootModeKexec.
const (
	RebootModeKexec      = "kexec"
	RebootModeDefault    = "default"
	RebootModePowerCycle = "powercycle"
)

// The values of rollout.manifests.
const (
	ManifestsBuiltin = "builtin"
	ManifestsAll     = "all"
	ManifestsNone    = "none"
)

// The values of rollout.storage.longhorn.evict.
const (
	EvictOnRemove = "onRemove"
	EvictAlways   = "always"
)

// RebootModeOrDefault returns rebootMode, or [RebootModeDefault]. It does not describe the reboot
// of an upgrade, which goes through the firmware if rebootMode is not set.
func (r RolloutSpec) RebootModeOrDefault() string { return cmp.Or(r.RebootMode, RebootModeDefault) }

// ManifestPolicy returns manifests, or [ManifestsBuiltin].
func (r RolloutSpec) ManifestPolicy() string { return cmp.Or(r.Manifests, ManifestsBuiltin) }

// HealthGate is a condition on Kubernetes objects that must hold before a machine is disrupted.
type HealthGate struct {
	// Name identifies the gate in status and metrics.
	Name string `json:"name" is:"label"`
	// Resource selects the objects.
	Resource GateResource `json:"resource"`
	// Expr is a CEL expression that must be true for every selected object, which is self.
	Expr string `json:"expr" is:"expression"`
	// For is how long the expression must stay true. Default 30s.
	For Duration `json:"for,omitempty"`
	// Timeout is how long the gate may stay closed before it is reported as blocked. Default 30m.
	Timeout Duration `json:"timeout,omitempty"`
}

// Hold returns for, or its default.
func (g HealthGate) Hold() time.Duration { return cmp.Or(time.Duration(g.For), 30*time.Second) }

// Limit returns timeout, or its default.
func (g HealthGate) Limit() time.Duration { return cmp.Or(time.Duration(g.Timeout), 30*time.Minute) }

// GateResource selects Kubernetes objects of one kind.
type GateResource struct {
	// APIVersion is the group and version, such as apps/v1.
	APIVersion string `json:"apiVersion" is:"apiVersion"`
	// Kind is the kind of the objects. It cannot be Secret.
	Kind string `json:"kind" is:"objectKind"`
	// Namespace limits the selection to one namespace. Default all.
	Namespace string `json:"namespace,omitempty" is:"label"`
	// Name selects objects by name.
	Name string `json:"name,omitempty" is:"objectName"`
	// Selector selects the objects that have all of these labels.
	Selector map[string]string `json:"selector,omitempty" keys:"labelKey" is:"labelValue"`
}

// StorageSpec configures the wait for the storage systems in the cluster.
type StorageSpec struct {
	// Longhorn declares the checks for Longhorn, even if it is not detected. Write {} for the defaults.
	Longhorn *LonghornSpec `json:"longhorn,omitempty" null:"refuse"`
	// RookCeph declares the checks for Rook-Ceph, even if it is not detected. Write {} for the defaults.
	RookCeph *RookCephSpec `json:"rookCeph,omitempty" null:"refuse"`
	// Timeout is how long storage may delay a machine before it is reported as blocked. Default 1h.
	Timeout Duration `json:"timeout,omitempty"`
}

// Limit returns timeout, or its default.
func (s StorageSpec) Limit() time.Duration { return cmp.Or(time.Duration(s.Timeout), time.Hour) }

// LonghornSpec configures the checks for Longhorn.
type LonghornSpec struct {
	// Namespace is where Longhorn runs. Default longhorn-system.
	Namespace string `json:"namespace,omitempty" is:"label"`
	// Evict is when replicas are moved off a machine: onRemove (the default) or always.
	Evict string `json:"evict,omitempty" is:"evict"`
}

// NamespaceOrDefault returns namespace, or its default.
func (l LonghornSpec) NamespaceOrDefault() string { return cmp.Or(l.Namespace, "longhorn-system") }

// EvictPolicy returns evict, or [EvictOnRemove].
func (l LonghornSpec) EvictPolicy() string { return cmp.Or(l.Evict, EvictOnRemove) }

// RookCephSpec configures the checks for Rook-Ceph.
type RookCephSpec struct {
	// Namespace is where the CephCluster is. Default rook-ceph.
	Namespace string `json:"namespace,omitempty" is:"label"`
	// Ignore lists the Ceph health warnings that do not block, such as RECENT_CRASH.
	Ignore []string `json:"ignore,omitempty" is:"cephCheck"`
}

// NamespaceOrDefault returns namespace, or its default.
func (r RookCephSpec) NamespaceOrDefault() string { return cmp.Or(r.Namespace, "rook-ceph") }

// AfterSpec holds a Talos or Kubernetes version until another cluster has run it.
type AfterSpec struct {
	// Cluster is the cluster in which a version or a change to a shared file must succeed first.
	Cluster string `json:"cluster" is:"label"`
	// Soak is how long it must have run a version while healthy ("72h"). A shared file has no soak.
	Soak Duration `json:"soak"`
}
