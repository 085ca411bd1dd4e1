package objectstore

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"sync"
	"time"
)

// EmulateConditions wraps a store whose conditional writes do not work, and sends it no condition.
// It checks each one with a read, which excludes other goroutines but not other processes or late
// requests. On S3, it leaves a second between the writes of one key.
func EmulateConditions(store Store) Store {
	return &emulated{Store: store, lacksConditions: func(context.Context) bool { return true }}
}

// OptionalConditions is [EmulateConditions] for a store that turns out to need it. An S3 store is
// probed before the first conditional write. Without a result, as with keys that may write only an
// inbox, the condition is sent, and is emulated if the store rejects it as not implemented.
func OptionalConditions(store Store) Store {
	if s3, ok := store.(interface{ lacksConditions(context.Context) bool }); ok {
		return &emulated{Store: store, lacksConditions: s3.lacksConditions}
	}
	return &emulated{Store: store, lacksConditions: func(context.Context) bool { return false }}
}

// ProbeEarly starts the probe of a store from [OptionalConditions], so that it overlaps the caller's
// reads. wait returns when it has ended.
func ProbeEarly(ctx context.Context, store Store) (wait func()) {
	var probing sync.WaitGroup
	if optional, is := store.(*emulated); is {
		probing.Go(func() { optional.lacksConditions(ctx) })
	}
	return probing.Wait
}

type emulated struct {
	Store
	// lacksConditions reports whether the store is known to have no working conditions.
	lacksConditions func(context.Context) bool
	// locks are striped by key, so that a slow write rarely delays a lease.
	locks [1024]sync.Mutex
}

func (s *emulated) Put(ctx context.Context, key string, data []byte, cond If) (string, error) {
	if cond == (If{}) {
		return s.Store.Put(ctx, key, data, cond)
	}
	lock := &s.locks[crc32.ChecksumIEEE([]byte(key))%uint32(len(s.locks))]
	lock.Lock()
	defer lock.Unlock()
	if !s.lacksConditions(ctx) {
		etag, err := putConditionally(ctx, s.Store, key, data, cond)
		if !errors.Is(err, ErrNoConditions) {
			return etag, err
		}
	}
	// The wait comes first, because another process can write unnoticed between the check and the write.
	if paced, ok := s.Store.(pacedStore); ok {
		if err := paced.awaitGap(ctx, key); err != nil {
			return "", err
		}
	}
	if err := s.check(ctx, key, cond); err != nil {
		return "", err
	}
	return s.Store.Put(ctx, key, data, If{})
}

// putConditionally repeats a write that was rejected as not implemented, because one stray 501
// from a proxy must not turn conditions off.
func putConditionally(ctx context.Context, store Store, key string, data []byte, cond If) (string, error) {
	etag, err := store.Put(ctx, key, data, cond)
	if errors.Is(err, ErrNoConditions) {
		return store.Put(ctx, key, data, cond)
	}
	return etag, err
}

func (s *emulated) check(ctx context.Context, key string, cond If) error {
	_, err := s.Get(ctx, key, cond.etag)
	switch absent := errors.Is(err, ErrNotFound); {
	case errors.Is(err, ErrUnchanged), absent && cond.absent:
		return nil
	case err == nil, absent:
		return fmt.Errorf("writing %s: %w", key, ErrConflict)
	}
	return err
}

// Skew passes on the clock difference that an S3 store measures.
func (s *emulated) Skew() time.Duration {
	if store, ok := s.Store.(interface{ Skew() time.Duration }); ok {
		return store.Skew()
	}
	return 0
}
