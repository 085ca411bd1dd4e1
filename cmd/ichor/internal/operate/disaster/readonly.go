package disaster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/snapshots"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
)

// ReadOnly reports whether the marker and the snapshot copy are in WorkDir because the bucket could
// not be written when the recovery started. It is valid after Prepare.
func (r *Recovery) ReadOnly() bool { return r.marker != nil && r.marker.work != nil }

// findMarker chooses between the bucket and WorkDir, and returns the marker there. A recovery
// never moves, because the marker left behind could be resumed a second time.
func (r *Recovery) findMarker(ctx context.Context) (*recovery.Marker, error) {
	shared, err := access.ReadMarker(ctx, r.marker.Marker)
	if err != nil || r.marker.destination == nil {
		return shared, err
	}
	local := false
	if !unfinished(shared) {
		if local, err = r.startedLocally(ctx); err != nil {
			return nil, err
		}
	}
	if !local && !r.DryRun {
		if local, err = r.marker.destination.ReadOnly(ctx); err != nil {
			return nil, err
		}
	}
	if !local {
		return shared, nil
	}
	if unfinished(shared) {
		return nil, errReadOnlyMarker
	}
	work, err := objectstore.OpenFolder(r.WorkDir, objectstore.FolderOptions{})
	if err != nil {
		return nil, fmt.Errorf("--work: %w", err)
	}
	r.marker.Marker, r.marker.work, r.marker.shared = backup.NewMarker(work, r.source.Owner.Sealer), work, shared
	r.source.Noticef("WARNING: this recovery treats the destination as read-only and keeps its marker and snapshot copy in %s; run and resume it on this machine only", r.WorkDir)
	return access.ReadMarker(ctx, r.marker.Marker)
}

var errReadOnlyMarker = errors.New("the destination has the marker of an unfinished restore, and these credentials cannot " +
	"update it")

func unfinished(m *recovery.Marker) bool { return m != nil && m.Phase != recovery.PhaseDone }

// startedLocally reports whether WorkDir has a read-only recovery that is unfinished or holds the lock.
func (r *Recovery) startedLocally(ctx context.Context) (bool, error) {
	for _, name := range []string{workIDKey, backup.MarkerKey} {
		if _, err := os.Stat(filepath.Join(r.WorkDir, name)); err != nil {
			return false, nil
		}
	}
	work, err := objectstore.OpenFolder(r.WorkDir, objectstore.FolderOptions{})
	if err != nil {
		return false, err
	}
	defer func() { _ = work.Close() }()
	m, err := access.ReadMarker(ctx, backup.NewMarker(work, r.source.Owner.Sealer))
	if err != nil || m == nil || m.Pinned == "" { // A recovery from a file has no copy.
		return false, err
	}
	state, err := r.loadState(ctx)
	if err != nil {
		return false, err
	}
	return unfinished(m) || holdsLock(state, m), nil
}

func holdsLock(state *clusterstate.State, m *recovery.Marker) bool {
	return state.Lock != nil && state.Lock.Holder == m.ID
}

// superseded reports whether another restore has replaced one whose marker it could not see.
// Resuming that marker could wipe the restored etcd.
func (r *Recovery) superseded(m *recovery.Marker, state *clusterstate.State) bool {
	if r.state != nil && workSuffix(m.ID) != "" {
		return !holdsLock(state, m)
	}
	shared, last := r.marker.shared, state.LastRestore
	return r.ReadOnly() && (shared != nil && shared.Ended.After(m.Began) || last != nil && last.At.After(m.Began))
}

// workIDKey holds the random identity of WorkDir.
const workIDKey = "id"

// ownSuffix returns what a read-only recovery appends to its ID, so that the cluster lock shows
// other processes that they lack its marker.
func (r *Recovery) ownSuffix(ctx context.Context) (string, error) {
	if !r.ReadOnly() {
		return "", nil
	}
	_, err := r.marker.work.Put(ctx, workIDKey, []byte(objectstore.NewNonce()[:16]), objectstore.IfAbsent())
	if err != nil && !errors.Is(err, objectstore.ErrConflict) {
		return "", err
	}
	id, err := r.marker.work.Get(ctx, workIDKey, "")
	if err != nil {
		return "", err
	}
	return "@" + string(id.Data), nil
}

func workSuffix(id string) string {
	if at := strings.IndexByte(id, '@'); at >= 0 {
		return id[at:]
	}
	return ""
}

// pinLocally copies the encrypted snapshot into WorkDir.
func (r *Recovery) pinLocally(ctx context.Context, ready *snapshots.Prepared, pinned string) error {
	encrypted, err := r.marker.destination.Fetch(ctx, ready.Name, ready.Digest)
	if err != nil {
		return err
	}
	defer func() { _ = encrypted.Close() }()
	return r.saveInWorkDir(pinned, encrypted)
}

func (r *Recovery) openLocalPin(ctx context.Context, found *recovery.Marker, spool *backup.Spool, raised func(int64) (int64, error)) (*snapshots.Prepared, error) {
	source := *r.source
	source.File = filepath.Join(r.WorkDir, found.Pinned)
	if _, err := os.Stat(source.File); errors.Is(err, os.ErrNotExist) {
		return nil, objectstore.ErrNotFound
	}
	ready, err := source.Prepare(ctx, "", spool, raised)
	if err == nil && ready.Digest != found.Snapshot.SHA256 {
		_ = ready.Close()
		return nil, failure.Refuse(fmt.Errorf("%s is not a copy of %s", source.File, found.Snapshot.Name), "delete it to use the snapshot in the bucket")
	}
	return ready, err
}
