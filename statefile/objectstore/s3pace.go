package objectstore

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/utils/clock"

	"ichor.maesh.dev/internal/helper/sleep"
)

// defaultWriteGap separates the writes of one key on a store without conditions. Backblaze B2 may apply
// closer ones out of order, and no condition would reveal that. A lease's calls allow for the wait.
const defaultWriteGap = time.Second

// pacer remembers which keys were written within its gap.
type pacer struct {
	gap time.Duration
	// opened counts as a write of every key, because another process may have ended just before.
	opened time.Time
	// needed is set once the store is used without conditions.
	needed atomic.Bool

	mu      sync.Mutex
	written map[string]time.Time
}

func newPacer(gap time.Duration) *pacer {
	return &pacer{gap: gap, opened: time.Now(), written: map[string]time.Time{}}
}

// wrote records that a request to write a key has ended.
func (p *pacer) wrote(key string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.written, func(_ string, at time.Time) bool { return time.Since(at) >= p.gap })
	p.written[key] = time.Now()
}

// remaining returns how long a write of a key must wait.
func (p *pacer) remaining(key string) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	last, recent := p.written[key]
	if !recent {
		last = p.opened
	}
	return p.gap - time.Since(last)
}

// pacedStore is a store that needs a gap between writes when its conditions are emulated.
type pacedStore interface {
	// awaitGap waits until a key may be written. From its first call on, writes without a condition wait too.
	awaitGap(ctx context.Context, key string) error
}

func (s *s3Store) awaitGap(ctx context.Context, key string) error {
	s.pacer.needed.Store(true)
	if left := s.pacer.remaining(key); left > 0 && sleep.For(ctx, clock.RealClock{}, left) != nil {
		return fmt.Errorf("did not start writing %s while waiting for its previous write: %w: %w", s.name(key), ErrUnavailable, ctx.Err())
	}
	return nil
}

func (b *Bucket) awaitGap(ctx context.Context, key string) error { return b.s3.awaitGap(ctx, key) }
