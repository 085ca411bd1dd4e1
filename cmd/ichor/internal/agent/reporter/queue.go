package reporter

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/utils/clock"

	"ichor.maesh.dev/internal/helper/sleep"
)

// backoff holds the waits between the attempts at one delivery.
var backoff = []time.Duration{5 * time.Second, 30 * time.Second, 2 * time.Minute, 5 * time.Minute, 10 * time.Minute}

// delivery is one commit status or one message.
type delivery struct {
	// key, if set, makes a delivery replace a waiting one with the same key.
	key string
	// minor deliveries are the first to be dropped.
	minor bool
	// about describes it in logs.
	about string
	send  func(context.Context) error
}

// counters count deliveries that succeeded, attempts that failed, and deliveries that were abandoned.
type counters struct{ delivered, failed, dropped atomic.Uint64 }

// queue sends deliveries to one destination, one at a time. Adding one never blocks.
type queue struct {
	limit int
	// minorLast sends minor deliveries only when no other is waiting.
	minorLast bool
	// retry reports whether an error is temporary, and the least time to wait.
	retry  func(error) (time.Duration, bool)
	clock  clock.Clock
	log    *slog.Logger
	counts *counters
	wake   chan struct{}
	// failing is set from a failed retry until a delivery succeeds, and sending while one is attempted.
	failing, sending atomic.Bool

	mu      sync.Mutex
	waiting []*delivery
	byKey   map[string]*delivery
	// dropped holds the keys of abandoned deliveries until takeDropped is called.
	dropped map[string]bool
	closed  bool
}

func (q *queue) add(d delivery) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if earlier := q.byKey[d.key]; earlier != nil {
		*earlier = d
		return
	}
	q.waiting = append(q.waiting, &d)
	if d.key != "" {
		q.byKey[d.key] = &d
	}
	if len(q.waiting) > q.limit {
		q.drop(q.remove(func(d *delivery) bool { return d.minor }), "the queue is full")
	}
	q.signal()
}

// close makes run return once nothing is waiting.
func (q *queue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	q.signal()
}

func (q *queue) signal() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// remove takes the oldest preferred delivery, or else the oldest. The caller holds q.mu.
func (q *queue) remove(preferred func(*delivery) bool) *delivery {
	n := max(0, slices.IndexFunc(q.waiting, preferred))
	d := q.waiting[n]
	q.waiting = slices.Delete(q.waiting, n, n+1)
	delete(q.byKey, d.key)
	return d
}

// drop records an abandoned delivery. The caller holds q.mu.
func (q *queue) drop(d *delivery, why string) {
	q.counts.dropped.Add(1)
	q.log.Error("delivery dropped", "delivery", d.about, "problem", why)
	if d.key != "" {
		q.dropped[d.key] = true
	}
}

func (q *queue) takeDropped() map[string]bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	dropped := q.dropped
	q.dropped = map[string]bool{}
	return dropped
}

func (q *queue) next() (d *delivery, closed bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) == 0 {
		return nil, q.closed
	}
	q.sending.Store(true)
	return q.remove(func(d *delivery) bool { return !q.minorLast || !d.minor }), false
}

// run sends until ctx ends, or the queue is closed and empty.
func (q *queue) run(ctx context.Context) {
	for ctx.Err() == nil {
		switch d, closed := q.next(); {
		case closed:
			return
		case d != nil:
			q.deliver(ctx, d)
			q.sending.Store(false)
		default:
			select {
			case <-ctx.Done():
			case <-q.wake:
			}
		}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) > 0 {
		q.counts.dropped.Add(uint64(len(q.waiting)))
		q.log.Error("deliveries dropped because the agent is stopping", "count", len(q.waiting))
	}
}

func (q *queue) deliver(ctx context.Context, d *delivery) {
	for attempt := 0; !q.replaced(d); attempt++ {
		err := d.send(ctx)
		if err == nil {
			q.counts.delivered.Add(1)
			q.failing.Store(false)
			q.log.Debug("delivered", "delivery", d.about)
			return
		}
		if q.counts.failed.Add(1); attempt > 0 {
			q.failing.Store(true)
		}
		wait, again := q.retry(err)
		if again = again && attempt < len(backoff); again {
			wait = max(wait, backoff[attempt])
			q.log.Warn("delivery failed; retrying", "delivery", d.about, "problem", err, "in", wait.String())
		}
		// A rate limit also applies to the next delivery.
		if sleep.For(ctx, q.clock, max(wait, time.Second)) != nil || !again {
			q.mu.Lock()
			q.drop(d, err.Error())
			q.mu.Unlock()
			return
		}
	}
}

// idle reports whether nothing is being sent or waiting.
func (q *queue) idle() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return !q.sending.Load() && len(q.waiting) == 0
}

func (q *queue) replaced(d *delivery) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.byKey[d.key] != nil
}
