// Package retry repeats calls that may fail for a while.
package retry

import (
	"context"
	"time"

	"github.com/cenkalti/backoff/v5"
)

// Do calls try until it succeeds, repeat refuses its error, the attempts are used up, or ctx ends. Zero
// attempts set no limit. Unlike [backoff.Retry], it always returns the last error of try, which may say
// that a write has an unknown outcome.
func Do(ctx context.Context, attempts uint, delays backoff.BackOff, repeat func(error) bool, try func() error) (last error) {
	_, _ = backoff.Retry(ctx, func() (any, error) {
		last = try()
		if last != nil && !repeat(last) {
			return nil, backoff.Permanent(last)
		}
		return nil, last
	}, backoff.WithBackOff(delays), backoff.WithMaxTries(attempts), backoff.WithMaxElapsedTime(0))
	return last
}

// Doubling returns delays that double from first to longest.
func Doubling(first, longest time.Duration) backoff.BackOff {
	return &backoff.ExponentialBackOff{InitialInterval: first, Multiplier: 2, MaxInterval: longest}
}
