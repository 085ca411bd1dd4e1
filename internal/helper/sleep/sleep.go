// Package sleep waits on a clock that tests can replace.
package sleep

import (
	"context"
	"time"

	"k8s.io/utils/clock"
)

// For returns nil after d, or the error of ctx if that ends first.
func For(ctx context.Context, c clock.Clock, d time.Duration) error {
	timer := c.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-timer.C():
		return nil
	}
}
