package keeper

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"ichor.maesh.dev/backup"
)

// PresenceFile marks a backup directory that has no snapshots yet, so that it differs from a mount point.
const PresenceFile = ".ichor"

const reasonDirectoryMissing = "DirectoryMissing"

// sameLocation ignores the host if either location has none: a network share has one only while it is unmounted.
func sameLocation(a, b string) bool {
	shared := func(location string) bool { return backup.DisplayLocation(location) == location }
	return a == b || (shared(a) || shared(b)) && backup.DisplayLocation(a) == backup.DisplayLocation(b)
}

// requireDirectory fails if a directory is missing or empty. Ichor never creates it, because its volume
// may only be unmounted, and a cluster without snapshots looks new.
func requireDirectory(root, name string) error {
	dir := filepath.Join(root, filepath.FromSlash(name))
	entries, err := os.ReadDir(dir)
	// A lock file alone does not count, because a bare mount point can have one.
	present := slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() != ".write.lock" })
	if present || err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil // Opening it reports any other error.
	}
	return &problem{reasonDirectoryMissing, fmt.Errorf("the backup directory %s is missing or empty; is its volume mounted? "+
		"To start on a new volume, create that directory with an empty file named %s", dir, PresenceFile)}
}
