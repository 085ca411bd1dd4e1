package backup

import (
	"fmt"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/statefile/objectstore"
)

// PreUpgradeAlias stands for the result of [Contents.FindPreUpgrade] where a snapshot is named.
const PreUpgradeAlias = "pre-upgrade"

// FindPreUpgrade returns the newest pre-upgrade snapshot of a Kubernetes version's minor release.
func (c Contents) FindPreUpgrade(kubernetesVersion string) (Snapshot, error) {
	release := semver.MajorMinor(kubernetesVersion)
	for _, s := range c.Snapshots {
		if s.PreUpgrade && !s.Missing && !s.Deleting && semver.MajorMinor(s.KubernetesVersion) == release {
			return s, nil
		}
	}
	return Snapshot{}, fmt.Errorf("there is no pre-upgrade snapshot of Kubernetes %s: %w", release, objectstore.ErrNotFound)
}
