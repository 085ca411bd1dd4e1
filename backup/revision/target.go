package revision

import (
	"errors"
	"fmt"
)

// Step is the margin above the highest known revision at which a restored etcd starts. Known
// revisions may be stale; the margin covers eleven days at a thousand writes per second.
const Step = 1_000_000_000

// ceiling is above every revision that an etcd comes to, and far enough below the largest number that the next restores have room.
const ceiling = 1 << 62

// Known holds the revisions that etcd is known to have reached. Zero means unknown.
type Known struct {
	// Snapshot is the revision of the snapshot to restore. It is required.
	Snapshot int64
	// NewestListed is the revision of the newest indexed snapshot.
	NewestListed int64
	// LastRestore is the raised revision of the last restore.
	LastRestore int64
	// APIServer is the resource version from the Kubernetes API, if it responds.
	APIServer int64
}

// Target returns the starting revision for a restored etcd: [Step] above the highest known one, so
// that clients never see the revision decrease, even across repeated restores.
func Target(known Known) (int64, error) {
	if known.Snapshot < 1 {
		return 0, errors.New("cannot choose a higher revision: the snapshot's revision is unknown")
	}
	highest := int64(0)
	for _, one := range []struct {
		of       string
		revision int64
	}{
		{"the snapshot", known.Snapshot}, {"the newest listed snapshot", known.NewestListed}, {"the last restore", known.LastRestore},
		{"the Kubernetes API", known.APIServer},
	} {
		if one.revision < 0 || one.revision > ceiling-Step {
			return 0, fmt.Errorf("%s reports revision %d, which is out of range", one.of, one.revision)
		}
		highest = max(highest, one.revision)
	}
	return highest + Step, nil
}
