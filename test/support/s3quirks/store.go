package s3quirks

import (
	"context"

	"ichor.maesh.dev/statefile/objectstore"
)

// Unconditional is [IgnoresConditions] for in-memory tests.
type Unconditional struct{ objectstore.Store }

// Put ignores the condition.
func (s Unconditional) Put(ctx context.Context, key string, data []byte, _ objectstore.If) (string, error) {
	return s.Store.Put(ctx, key, data, objectstore.If{})
}

// ProbeConditions answers as [objectstore.Bucket.ProbeConditions] would.
func (Unconditional) ProbeConditions(context.Context, string) error {
	return objectstore.ErrNoConditions
}
