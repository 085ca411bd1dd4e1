package submit

import (
	"context"
	"sync"
	"time"

	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
)

// relistAfter bounds the age of a listing, because a file can be put into an inbox by hand.
const relistAfter = time.Minute

// inboxWatch spares a command that polls the listing of inboxes that have not changed. Like the agent,
// it learns of a submission from the notification object. It is safe for concurrent use.
type inboxWatch struct {
	mu     sync.Mutex
	bell   *statefile.Bell
	rings  uint64
	since  time.Time
	listed map[string]*statefile.Inbox
}

// refresh forgets the listings unless they are known to be current.
func (w *inboxWatch) refresh(ctx context.Context, store objectstore.Store, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.bell == nil { // The first read has nothing to forget, and is often the only one.
		w.bell = statefile.NewBell(store)
	} else if w.isCurrent(ctx, now) {
		return
	}
	w.listed = map[string]*statefile.Inbox{}
	w.since = now
}

func (w *inboxWatch) isCurrent(ctx context.Context, now time.Time) bool {
	rings, err := w.bell.Rings(ctx)
	if err != nil {
		return false
	}
	rang := rings != w.rings
	w.rings = rings
	return !rang && now.Sub(w.since).Abs() < relistAfter
}

// list returns the listing of a cluster's inbox. It must follow refresh.
func (w *inboxWatch) list(ctx context.Context, store objectstore.Store, cluster string) (*statefile.Inbox, error) {
	w.mu.Lock()
	listed := w.listed // If a refresh replaces the map meanwhile, it drops this listing too.
	inbox := listed[cluster]
	w.mu.Unlock()
	if inbox != nil {
		return inbox, nil
	}
	inbox, err := ListInbox(ctx, store, cluster)
	if err == nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		listed[cluster] = inbox
	}
	return inbox, err
}
