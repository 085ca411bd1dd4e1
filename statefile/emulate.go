package statefile

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"sync"
	"sync/atomic"
	"time"
)

// EmulateConditions wraps a store that ignores or rejects conditional writes. It checks each
// condition with a read, which excludes other goroutines but not other processes or late requests.
func EmulateConditions(store Store) Store { return &emulated{Store: store, always: true} }

// OptionalConditions is [EmulateConditions] from the moment that the store rejects a condition as
// not implemented. It does not affect other stores.
func OptionalConditions(store Store) Store { return &emulated{Store: store} }

type emulated struct {
	Store
	always   bool
	rejected atomic.Bool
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
	if !s.rejected.Load() {
		if s.always {
			if err := s.check(ctx, key, cond); err != nil {
				return "", err
			}
		}
		for range 2 { // One stray 501 from a proxy must not turn conditions off.
			if etag, err := s.Store.Put(ctx, key, data, cond); !errors.Is(err, ErrNoConditions) {
				return etag, err
			}
		}
		s.rejected.Store(true)
	}
	if err := s.check(ctx, key, cond); err != nil {
		return "", err
	}
	return s.Store.Put(ctx, key, data, If{})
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
