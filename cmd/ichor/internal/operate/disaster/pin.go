package disaster

import (
	"context"
	"errors"
	"fmt"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/revision"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/snapshots"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
)

// pin copies the snapshot of a new recovery, so that retention cannot delete it while wiped machines
// depend on it.
func (r *Recovery) pin(ctx context.Context, m *recovery.Marker, ready *snapshots.Prepared, spool *backup.Spool) error {
	if r.marker.destination == nil || !m.Began.IsZero() {
		return nil
	}
	pinned := backup.PinnedName(ready.Digest)
	var err error
	if r.ReadOnly() {
		err = r.pinLocally(ctx, ready, pinned)
	} else {
		err = r.marker.destination.Pin(ctx, spool, ready.Name, ready.Digest, pinned)
	}
	if err != nil {
		return r.source.Fail(fmt.Errorf("cannot pin a copy of the snapshot for the recovery; nothing was sent to any "+
			"machine: %w", err))
	}
	m.Pinned = pinned
	return nil
}

// prepareAgain prepares the snapshot of a recovery in progress, preferably from its copy.
func (r *Recovery) prepareAgain(ctx context.Context, found *recovery.Marker, spool *backup.Spool) (*snapshots.Prepared, error) {
	if found.Phase == recovery.PhaseCancelling {
		return nil, nil // A cancel must not fail because a snapshot is missing.
	}
	raised := func(int64) (int64, error) { return found.Snapshot.Raised, nil }
	if found.Pinned != "" && r.marker.destination != nil {
		ready, err := r.openPinned(ctx, found, spool, raised)
		if !errors.Is(err, objectstore.ErrNotFound) {
			return ready, err
		}
		r.source.Noticef("warning: the pinned copy %s is missing; using the original %s", found.Pinned, found.Snapshot.Name)
	}
	ready, err := r.source.Prepare(ctx, found.Snapshot.Name, spool, raised)
	if err != nil {
		return nil, err
	}
	if ready.Digest != found.Snapshot.SHA256 {
		_ = ready.Close()
		return nil, failure.Refuse(fmt.Errorf("%s is not the snapshot that this recovery started with: its SHA-256 "+
			"is %s, expected %s", ready.Name, ready.Digest, found.Snapshot.SHA256),
			"use the original snapshot, or add --start-over")
	}
	return ready, nil
}

func (r *Recovery) openPinned(ctx context.Context, found *recovery.Marker, spool *backup.Spool, raised func(int64) (int64, error)) (*snapshots.Prepared, error) {
	if r.ReadOnly() {
		return r.openLocalPin(ctx, found, spool, raised)
	}
	plain, err := r.marker.destination.Open(ctx, found.Pinned, found.Snapshot.SHA256)
	if err == nil {
		defer func() { _ = plain.Close() }()
		var ready *revision.Prepared
		if ready, err = revision.Prepare(ctx, plain, 0, spool, raised); err == nil {
			return &snapshots.Prepared{Prepared: ready, Name: found.Snapshot.Name, Digest: found.Snapshot.SHA256}, nil
		}
	}
	err = fmt.Errorf("pinned copy %s: %w", found.Pinned, err)
	if errors.Is(err, objectstore.ErrNotFound) {
		return nil, err
	}
	return nil, r.source.Fail(err)
}

// agentUnpins reports whether an agent knows the copy and its bucket, and so deletes it after a day.
func (r *Recovery) agentUnpins(m *recovery.Marker) bool {
	return m.Operation != "" || r.state != nil && !r.ReadOnly() && r.source.From == "" && r.source.Backup != ""
}

// record returns the state's record of a finished recovery, or nil if it was cancelled.
func (r *Recovery) record(m *recovery.Marker) *clusterstate.RestoreRecord {
	record := m.Restored()
	if record != nil && m.Pinned != "" && r.source.From == "" && r.source.Backup != "" && r.agentUnpins(m) {
		record.Backup, record.Pinned = r.source.Backup, m.Pinned
	}
	return record
}

// unpin deletes the previous restore's copy, and this one's unless an agent will.
func (r *Recovery) unpin(ctx context.Context, ended *recovery.Marker, last *clusterstate.RestoreRecord) {
	if !r.agentUnpins(ended) {
		r.deletePin(ctx, ended.Pinned)
	}
	if last != nil && last.Pinned != ended.Pinned && last.Backup == r.source.Backup {
		r.deletePin(ctx, last.Pinned)
	}
}

func (r *Recovery) deletePin(ctx context.Context, pinned string) {
	if pinned == "" || r.marker.destination == nil {
		return
	}
	remove := r.marker.destination.Unpin
	if r.ReadOnly() {
		remove = r.marker.work.Delete
	}
	if err := remove(ctx, pinned); err != nil {
		r.source.Noticef("warning: %s", err)
	}
}

// lastRestore returns the record of the previous restore, or nil.
func (r *Recovery) lastRestore(ctx context.Context) *clusterstate.RestoreRecord {
	if r.state == nil {
		return nil
	}
	state, err := r.state.Load(ctx)
	if err != nil {
		return nil // A leftover copy is harmless.
	}
	return state.LastRestore
}
