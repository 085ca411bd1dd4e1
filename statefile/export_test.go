package statefile

import "context"

// AppendAudit records events without otherwise changing the state.
func (c *Cluster) AppendAudit(ctx context.Context, events ...Event) error {
	return c.Swap(ctx, func(*State) error { return nil }, events...)
}
