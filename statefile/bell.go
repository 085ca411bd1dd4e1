package statefile

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"

	"ichor.maesh.dev/statefile/objectstore"
)

// bellKey is the object that is written anew whenever something was put into an inbox. Listing the inbox of each cluster would be paid for,
// every minute and for nothing; this one object costs one conditional read for all of them.
const bellKey = objectstore.LeasesFolder + "/inbox.json"

// ErrNotRung means that an operation is in the inbox but the agent could not be notified. The agent
// finds it when it next lists the inbox, within an hour.
var ErrNotRung = errors.New("cannot notify the agent")

// ring tells agents that something was put into an inbox. It comes after the files, so that who hears it finds them.
func ring(ctx context.Context, store objectstore.Store, cluster string) error {
	data, err := json.Marshal(struct {
		SchemaVersion int    `json:"schemaVersion"`
		Cluster       string `json:"cluster"`
		Nonce         string `json:"nonce"`
	}{bellVersion, cluster, objectstore.NewNonce()})
	if err != nil {
		return fmt.Errorf("encoding %s: %w", bellKey, err)
	}
	if _, err := store.Put(ctx, bellKey, data, objectstore.If{}); err != nil {
		return fmt.Errorf("%w: cannot write %s: %w", ErrNotRung, bellKey, err)
	}
	return nil
}

// Bell detects submissions to any inbox. It is safe for concurrent use.
type Bell struct {
	store objectstore.Store
	mu    sync.Mutex
	etag  string
	rings uint64
}

// NewBell returns a Bell for store. It performs no I/O.
func NewBell(store objectstore.Store) *Bell { return &Bell{store: store} }

// Rings returns a counter that changes if any inbox received a submission since the last call. The
// content of the notification object is ignored: it is unauthenticated and only signals that the
// inboxes should be listed.
func (b *Bell) Rings(ctx context.Context) (uint64, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	object, err := b.store.Get(ctx, bellKey, b.etag)
	switch {
	case errors.Is(err, objectstore.ErrUnchanged), errors.Is(err, objectstore.ErrNotFound) && b.etag == "":
	case errors.Is(err, objectstore.ErrNotFound):
		b.etag = ""
		b.rings++
	case err != nil:
		return 0, fmt.Errorf("checking for inbox notifications: %w", err)
	default:
		b.etag = object.ETag
		b.rings++
	}
	return b.rings, nil
}
