package clusterstate

import (
	"time"

	"ichor.maesh.dev/problem/diag"
)

// ManifestSync is a pending sync of the bootstrap manifests, or what the last one left alone.
type ManifestSync struct {
	// Requested is set until the sync has succeeded.
	Requested time.Time `json:"requested,omitzero"`
	// VersionSynced is set if a control plane is ahead of Git, and the manifests of its version were
	// synced earlier. The pending sync then brings only a config change.
	VersionSynced bool `json:"versionSynced,omitempty"`
	// FollowsConfig is set if the sync completes a config change that the control planes have.
	FollowsConfig bool `json:"followsConfig,omitempty"`
	// Unsynced lists leftovers and skipped objects, while the cluster's acknowledgement annotation
	// equals Acknowledged.
	Unsynced     diag.Message `json:"unsynced,omitzero"`
	Acknowledged string       `json:"acknowledged,omitempty"`
}

// Pending reports whether a sync is due. m may be nil.
func (m *ManifestSync) Pending() bool { return m != nil && !m.Requested.IsZero() }

// InitialManifests records that the objects of spec.initialManifests are still to be created.
type InitialManifests struct {
	// Commit is the revision whose objects are being created, and Since when the first attempt began.
	Commit string    `json:"commit,omitempty"`
	Since  time.Time `json:"since,omitzero"`
}

// KubeProxyRemoval records that kube-proxy is to be removed from a running cluster.
type KubeProxyRemoval struct {
	// UID is that of the only DaemonSet that may be deleted. It is written with the first intent.
	UID      string `json:"uid,omitempty"`
	Attempts int    `json:"attempts,omitempty"`
}
