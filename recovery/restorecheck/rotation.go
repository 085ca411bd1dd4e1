package restorecheck

import (
	"fmt"
	"strings"
	"time"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/statefile/clusterstate"
)

// generationSpan is the most that the start times of CAs from one 'gen secrets' differ by.
const generationSpan = time.Minute

// RotatedSince returns the CAs, "Talos", "Kubernetes" and "etcd", that were replaced after a snapshot
// was taken. listed is the snapshot's index entry, or nil. If that has no fingerprints, the snapshot's
// time decides; an unlisted snapshot has it in its name.
func RotatedSince(current clusterstate.Authorities, name string, listed *backup.Snapshot) (rotated []string) {
	var recorded clusterstate.SnapshotCAs
	taken, _ := backup.ParseName(name)
	if listed != nil && listed.Name != "" {
		recorded, taken = listed.CAs, listed.Time
	}
	// The aggregator CA is never rotated, so it dates the bundle.
	generated := current["aggregator"].NotBefore
	check := func(label, fingerprint string, ca clusterstate.Authority) {
		// A snapshot that predates an original CA shows a wrong clock, not a rotation.
		wrongClock := taken.Before(generated) && ca.NotBefore.Sub(generated) < generationSpan
		switch {
		case ca.SHA256 == "":
		case fingerprint != "" && fingerprint != ca.SHA256, fingerprint == "" && !taken.IsZero() && taken.Before(ca.NotBefore) && !wrongClock:
			rotated = append(rotated, label)
		}
	}
	check("Talos", recorded.Talos, current["os"])
	check("Kubernetes", recorded.Kubernetes, current["kubernetes"])
	check("etcd", recorded.Etcd, current["etcd"])
	return rotated
}

// KubernetesCAReplaced reports whether the Kubernetes CA was made apart from the rest of the bundle.
// Any snapshot may then list an earlier CA, even one taken after the rotation.
func KubernetesCAReplaced(current clusterstate.Authorities) bool {
	return current["kubernetes"].NotBefore.Sub(current["aggregator"].NotBefore).Abs() >= generationSpan
}

// CheckRotation returns an error for a snapshot from before a CA rotation, unless that is accepted.
func CheckRotation(current clusterstate.Authorities, name string, listed *backup.Snapshot, acceptOlder bool) error {
	rotated := RotatedSince(current, name, listed)
	if len(rotated) == 0 || acceptOlder {
		return nil
	}
	return fmt.Errorf("the snapshot %s is from before a rotation of the %s, so it restores credentials and access rules that may have been revoked; "+
		"use a later snapshot, or --accept-older", name, NameCAs(rotated))
}

// NameCAs formats the result of RotatedSince.
func NameCAs(rotated []string) string { return strings.Join(rotated, " CA and the ") + " CA" }
