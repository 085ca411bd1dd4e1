// Package setup opens what an agent works with: the state, the repository, the leases and the places of backups.
// Commands use it to reach the same state. Its messages name the flags of 'ichor agent'.
package setup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"k8s.io/utils/clock"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/keeper"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos/secretbundle"
)

// Settings say what to open. Most are flags of 'ichor agent'.
type Settings struct {
	// Git.Cache is the agent's cache directory. The clone is below it, unless Clone names another directory.
	Git     gitsource.Config
	Clone   string
	Backend Backend
	// FollowsHEAD reads whichever branch of a checkout is current, as a foreground run does. An agent stays on one.
	FollowsHEAD bool
	// Shards defaults to 1. Served are those whose leases the agent may take; empty means all.
	Shards      int
	Served      []int
	SingleAgent bool
	Spool       string
	// BackupDestinations may use the backend's credentials. Backups in directories must be below BackupRoot.
	BackupDestinations []string
	BackupRoot         string
	// RetryAfter is the pause before a step is repeated after a failure that may pass. If it is zero, none is.
	RetryAfter time.Duration
	Hooks      Hooks
}

// Hooks let a command take part in the start. Each may be nil.
type Hooks struct {
	// BeforeWaiting is called once, before any step that may wait for the backend.
	BeforeWaiting func(ctx context.Context) error
	// Waiting receives each failure after which a step is repeated.
	Waiting func(err error)
	// BeforeSource chooses the branch. The default is [PinBranch] with the current branch.
	BeforeSource func(ctx context.Context, store objectstore.Store, git *gitsource.Config) error
	// AfterSource may refuse to start, before the number of shards is recorded.
	AfterSource func(ctx context.Context, store objectstore.Store, source *gitsource.Source) error
}

// Resources are what an agent works with.
type Resources struct {
	Store  objectstore.Store
	Source *gitsource.Source
	Leases []*statefile.Lease
	Places *keeper.Places
	Spool  *backup.Spool
	// CacheDir is absolute.
	CacheDir string

	// states limits the concurrent requests of all clusters, and writer identifies this process.
	states objectstore.Store
	writer string
	clock  clock.WithTickerAndDelayedExecution
}

// OpenState opens a cluster's state for writing.
func (r *Resources) OpenState(cluster string, bundle *secretbundle.Bundle) (*statefile.Cluster, error) {
	sealer, err := Sealer(bundle)
	if err != nil {
		return nil, err
	}
	return statefile.OpenCluster(r.states, statefile.Options{Name: cluster, Sealer: sealer, WriterID: r.writer,
		CacheDir: filepath.Join(r.CacheDir, "state"), Clock: r.clock})
}

// Close releases the clone and the store.
func (r *Resources) Close() (err error) {
	if r.Source != nil {
		err = r.Source.Close()
	}
	if r.Store != nil {
		err = errors.Join(err, r.Store.Close())
	}
	return err
}

// CacheDir returns the given directory as an absolute path, or else the user's cache directory for Ichor.
func CacheDir(given string) (string, error) {
	if given != "" {
		return filepath.Abs(given)
	}
	base, err := os.UserCacheDir()
	if err != nil {
		return "", failure.New(fmt.Errorf("cannot find a cache directory: %w", err), "set --cache DIR")
	}
	return filepath.Join(base, "ichor"), nil
}
