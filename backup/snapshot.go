package backup

import (
	"errors"
	"fmt"
	"time"

	"ichor.maesh.dev/statefile/clusterstate"
)

// Snapshot is an entry of the index: a snapshot that this cluster took and stored.
type Snapshot struct {
	// Name is the object key, relative to the destination's prefix.
	Name string `json:"name"`
	// Time is when the snapshot started.
	Time time.Time `json:"time"`
	// SHA256 (hex) and SealedSize describe the encrypted object. Size is the plaintext size.
	SHA256     string `json:"sha256"`
	SealedSize int64  `json:"sealedSize"`
	Size       int64  `json:"size"`
	// ETag is the object's ETag. A stored entry may lack it.
	ETag string `json:"etag,omitempty"`
	// Revision is the etcd revision.
	Revision int64 `json:"revision"`
	// Member is the control plane that it was taken from.
	Member            string `json:"member,omitempty"`
	TalosVersion      string `json:"talosVersion,omitempty"`
	KubernetesVersion string `json:"kubernetesVersion,omitempty"`
	// CAs lets a restore detect a rotation since the snapshot.
	CAs clusterstate.SnapshotCAs `json:"cas,omitzero"`
	// PreRestore marks the safety snapshot of the data that a restore was about to replace. It is
	// never a default.
	PreRestore bool `json:"preRestore,omitempty"`
	// PreUpgrade marks a snapshot taken before an upgrade. Retention keeps it for seven days.
	PreUpgrade bool `json:"preUpgrade,omitempty"`
	// Requested marks a snapshot that a person asked for. Retention keeps it for seven days.
	Requested bool `json:"requested,omitempty"`
	// Copied marks a copy of a member's database file, made while etcd had no quorum.
	Copied bool `json:"copied,omitempty"`
	// Deleting is set once pruning has started. The object may already be gone.
	Deleting bool `json:"deleting,omitempty"`
	// Drill is the result of the snapshot's latest restore test.
	Drill *DrillResult `json:"drill,omitempty"`

	// Missing reports that the object was deleted or replaced. It is observed and never persisted.
	Missing bool `json:"-"`
}

// PreRestoreWarning returns the warning that a plan shows for a pre-restore snapshot.
func (s *Snapshot) PreRestoreWarning() string {
	return s.Name + " is a pre-restore snapshot: it holds the data that an earlier restore was meant to replace"
}

// errDiffers: an entry of the index is wrong although the digest in it is right.
var errDiffers = errors.New("the index entry does not match the snapshot")

// Agrees returns an error if size or revision differs from the index entry.
func (s *Snapshot) Agrees(size, revision int64) error {
	if size != s.Size || revision != s.Revision {
		return fmt.Errorf("the index lists %d bytes at revision %d, but the snapshot has %d bytes at revision %d: %w", s.Size, s.Revision, size, revision, errDiffers)
	}
	return nil
}

// DrillResult is the result of a test restore into an etcd data directory.
type DrillResult struct {
	At     time.Time `json:"at"`
	Passed bool      `json:"passed"`
	// Problem is why it failed.
	Problem string `json:"problem,omitempty"`
	// Revision, Keys and Resources describe the restored data. Resources counts objects by
	// Kubernetes type, such as "apps/deployments".
	Revision  int64            `json:"revision,omitempty"`
	Keys      int64            `json:"keys,omitempty"`
	Resources map[string]int64 `json:"resources,omitempty"`
}
