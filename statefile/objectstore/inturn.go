package objectstore

import (
	"context"
	"fmt"
)

// AtOnce is the maximum number of concurrent state requests per agent. At tens of milliseconds per
// request, it serves a thousand clusters within a second.
const AtOnce = 64

// inTurn is a store on which a bounded number of calls go on at one time.
type inTurn struct {
	Store
	turns chan struct{}
}

// InTurn limits store to atOnce concurrent reads, writes and deletions. Other calls wait until a
// slot is free or their context ends; the store's own timeout starts afterwards. A commit wakes all
// of an agent's clusters, and a thousand concurrent requests would overload an S3 server. Leases
// should use the underlying store so that renewals never wait.
//
// List is not limited, because its callback may read from the store.
func InTurn(store Store, atOnce int) Store {
	return &inTurn{Store: store, turns: make(chan struct{}, max(1, atOnce))}
}

// take waits for a turn; give it back by calling done.
func (s *inTurn) take(ctx context.Context, verb, key string) (done func(), err error) {
	select {
	case s.turns <- struct{}{}:
		return func() { <-s.turns }, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("did not start %s %s while waiting for other calls: %w: %w", verb, key, ErrUnavailable, ctx.Err())
	}
}

func (s *inTurn) Get(ctx context.Context, key, known string) (*Object, error) {
	done, err := s.take(ctx, "reading", key)
	if err != nil {
		return nil, err
	}
	defer done()
	return s.Store.Get(ctx, key, known)
}

func (s *inTurn) Put(ctx context.Context, key string, data []byte, cond If) (string, error) {
	done, err := s.take(ctx, "writing", key)
	if err != nil {
		return "", err
	}
	defer done()
	return s.Store.Put(ctx, key, data, cond)
}

func (s *inTurn) Delete(ctx context.Context, key string) error {
	done, err := s.take(ctx, "deleting", key)
	if err != nil {
		return err
	}
	defer done()
	return s.Store.Delete(ctx, key)
}
