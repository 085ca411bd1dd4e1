package keeper

import (
	"context"
	"time"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

const (
	// pollEvery is how often the index is checked for writes by others, such as a manual drill.
	pollEvery = time.Minute
	// pollTimeout bounds that check, which must not delay a snapshot.
	pollTimeout = 10 * time.Second
)

// watched is what a tender compares with to notice changes between its hourly listings.
type watched struct {
	// fleet and key are those of the last attempt to open the destination; key is empty if it failed.
	fleet *schema.Fleet
	key   string
	// reconfigured is set from a change of key until the next snapshot attempt.
	reconfigured     bool
	indexETag        string
	polled, restored time.Time
}

// noticeChanges makes a listing due after a restore, a change of credentials or files, or a write to the index.
func (t *tender) noticeChanges(ctx context.Context, s *clusterstate.State) {
	if at := restoredAt(s); !at.Equal(t.watched.restored) {
		t.watched.restored, t.seen.Looked = at, time.Time{}
	}
	want, now := t.keeper.wanted(), t.now(s)
	poll := now.Sub(t.watched.polled) >= pollEvery && t.seen.Problem.Reason == ""
	if want.Hold.Reason != "" || t.seen.Looked.IsZero() {
		return
	}
	t.noticeFileChanges(want, now)
	if t.seen.Looked.IsZero() || !poll && want.Fleet == t.watched.fleet {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	place, err := t.connect(ctx)
	if err != nil {
		return // if that is new, the listing that is now due reports it
	}
	defer func() { _ = place.Close() }()
	if poll {
		t.watched.polled = now
		if place.IndexChanged(ctx, t.watched.indexETag) {
			t.seen.Looked = time.Time{}
		}
	}
}

// connect opens the destination without sending anything, and notes whether its settings changed.
func (t *tender) connect(ctx context.Context) (*Place, error) {
	want, key := t.keeper.wanted(), ""
	place, err := t.keeper.options.Opener.Open(ctx, want.Fleet, t.document(), want.Owner)
	if err == nil {
		key = place.Key
	}
	if t.watched.fleet != nil && key != t.watched.key {
		t.watched.reconfigured, t.seen.Looked, t.finishAt = err == nil, time.Time{}, time.Time{}
	}
	t.watched.fleet, t.watched.key = want.Fleet, key
	return place, err
}

// restoredAt returns when a restore or a rebuild last replaced etcd, or the zero time.
func restoredAt(s *clusterstate.State) time.Time {
	if !s.RestoredSinceBootstrap() {
		return s.RebuiltAt()
	}
	return s.LastRestore.At
}
