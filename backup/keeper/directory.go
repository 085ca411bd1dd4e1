package keeper

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// PresenceFile marks a backup directory that has no snapshots yet, so that it differs from a mount point.
const PresenceFile = ".ichor"

const reasonDirectoryMissing = "DirectoryMissing"

// Reopen is opener.Open for a backup with the given record, which may be nil. It never creates a
// directory that has held snapshots, because its volume may only be unmounted.
func Reopen(ctx context.Context, opener Opener, fleet *schema.Fleet, b *schema.TalosEtcdBackup, owner backup.Owner, record *statefile.BackupState) (*Place, error) {
	if places, is := opener.(*Places); is && record != nil && len(record.Snapshots) > 0 && places.isAt(b.Spec.Destination.Directory, record.Destination) {
		required := *b
		required.Spec.Destination.MustExist = true
		b = &required
	}
	return opener.Open(ctx, fleet, b, owner)
}

// isAt reports whether the directory name has a recorded location.
func (p *Places) isAt(name, location string) bool {
	if name == "" || p.Root == "" {
		return false
	}
	root, err := statefile.OpenDirectory(p.Root, ".", false)
	if err != nil {
		return false // Open reports it.
	}
	defer func() { _ = root.Close() }()
	return sameLocation(root.Location()+"/"+name, location)
}

// sameLocation ignores the host if either location has none: a network share has one only while it is unmounted.
func sameLocation(a, b string) bool {
	shared := func(location string) bool { return backup.DisplayLocation(location) == location }
	return a == b || (shared(a) || shared(b)) && backup.DisplayLocation(a) == backup.DisplayLocation(b)
}

// requireDirectory fails if a directory is missing or empty.
func requireDirectory(root, name string) error {
	dir := filepath.Join(root, filepath.FromSlash(name))
	entries, err := os.ReadDir(dir)
	// Earlier releases left their lock file in a bare mount point.
	present := slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() != ".write.lock" })
	if present || err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil // Opening it reports any other error.
	}
	return &problem{reasonDirectoryMissing, fmt.Errorf("the backup directory %s is missing or empty; is its volume mounted? "+
		"To start on a new volume, create that directory with an empty file named %s", dir, PresenceFile)}
}
