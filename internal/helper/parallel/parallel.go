// Package parallel calls a function for several items at once.
package parallel

import (
	"context"
	"errors"
	"sync"

	"golang.org/x/sync/errgroup"
)

var errPanicked = errors.New("panicked")

// Map returns the results of do for some items, in their order, with at most limit calls at once. The
// first error cancels the context of the other calls. A panic continues in the caller, whose handler
// may redact it or keep the process alive.
func Map[T, R any](ctx context.Context, limit int, items []T, do func(context.Context, T) (R, error)) ([]R, error) {
	results := make([]R, len(items))
	var thrown any
	var first sync.Once
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(limit)
	for n, item := range items {
		group.Go(func() (err error) {
			defer func() {
				if value := recover(); value != nil {
					first.Do(func() { thrown = value })
					err = errPanicked
				}
			}()
			results[n], err = do(ctx, item)
			return err
		})
	}
	err := group.Wait()
	if thrown != nil {
		panic(thrown)
	}
	if err != nil {
		return nil, err
	}
	return results, nil
}
