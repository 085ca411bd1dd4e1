package s3quirks

import (
	"context"

	"ichor.maesh.dev/statefile"
)

// Unconditional is [IgnoresConditions] for in-memory tests.
type Unconditional struct{ statefile.Store }

// Put ignores the condition.
func (s Unconditional) Put(ctx context.Context, key string, data []byte, _ statefile.If) (string, error) {
	return s.Store.Put(ctx, key, data, statefile.If{})
}

// ProbeConditions answers as [statefile.Bucket.ProbeConditions] would.
func (Unconditional) ProbeConditions(context.Context, string) error { return statefile.ErrNoConditions }
