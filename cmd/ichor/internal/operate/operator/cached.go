package operator

import (
	"context"
	"errors"
	"sync"
	"time"

	"k8s.io/utils/clock"
)

var errSlow = errors.New("the backend has not responded yet")

// cached holds the last value that was loaded. The zero value is empty.
type cached[T any] struct {
	mu    sync.Mutex
	value T
	err   error
	// loaded is the time of the last success, and tried of the last attempt.
	loaded, tried time.Time
	// loading is closed when the load in progress ends. It is nil if there is none.
	loading chan struct{}
	// expired is set if the value, and the load in progress, predate a change.
	expired bool
}

// get returns the last value, its age, and the error of the last attempt. If that was more than ttl
// ago, it loads first. A load outlives ctx, so that the next call sees the result of a slow one.
func (c *cached[T]) get(ctx context.Context, clock clock.PassiveClock, ttl time.Duration, load func(context.Context) (T, error)) (T, time.Duration, error) {
	slow := false
	for again := true; again && !slow; {
		c.mu.Lock()
		outdated := c.expired || c.tried.IsZero() || elapsed(clock, c.tried) >= ttl
		if c.loading == nil && outdated {
			c.loading = make(chan struct{})
			c.expired = false
			go c.load(context.WithoutCancel(ctx), clock, load)
		}
		loading := c.loading
		again = c.expired
		c.mu.Unlock()

		if loading != nil {
			select {
			case <-loading:
			case <-ctx.Done():
				slow = true
			}
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	err := c.err
	if slow && err == nil {
		err = errSlow
	}
	return c.value, elapsed(clock, c.loaded), err
}

// expire makes the next get return a value that was loaded after this call.
func (c *cached[T]) expire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.expired = true
}

func (c *cached[T]) load(ctx context.Context, clock clock.PassiveClock, load func(context.Context) (T, error)) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	value, err := load(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tried, c.err = clock.Now(), err
	if err == nil {
		c.value, c.loaded = value, c.tried
	}
	close(c.loading)
	c.loading = nil
}

// elapsed also uses the wall clock, because the monotonic clock stops while a laptop sleeps.
func elapsed(clock clock.PassiveClock, since time.Time) time.Duration {
	now := clock.Now()
	return max(now.Sub(since), now.Round(0).Sub(since))
}
