package statefile

import (
	"context"

	"ichor.maesh.dev/statefile/clusterstate"
)

// AppendAudit records events without otherwise changing the state.
func (c *Cluster) AppendAudit(ctx context.Context, events ...Event) error {
	return c.Swap(ctx, func(*clusterstate.State) error { return nil }, events...)
}
