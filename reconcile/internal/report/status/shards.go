package status

import (
	"context"
	"errors"
	"sync"
	"time"

	"ichor.maesh.dev/statefile"
)

// shardMaxAge is how long heartbeats are reused. It is far below the lease's lifetime, so that a
// slow read of a large fleet never takes the agent for dead.
const shardMaxAge = time.Second

// ShardCache lets the clusters of a shard share one read of its lease and progress record. The zero
// value is empty. It is safe for concurrent use with one store.
type ShardCache struct {
	mu     sync.Mutex
	readAt time.Time
	count  int
	shards map[int]statefile.Heartbeats
}

// heartbeat returns a cluster's heartbeat. A failure is reported in it, and is not cached.
func (c *ShardCache) heartbeat(ctx context.Context, store statefile.Store, cluster string, now func() time.Time) statefile.Heartbeat {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.shards == nil || now().Sub(c.readAt).Abs() >= shardMaxAge {
		c.shards, c.count = map[int]statefile.Heartbeats{}, 0
	}
	count := c.count
	if count == 0 {
		var err error
		if count, err = statefile.ReadShards(ctx, store); err == nil || errors.Is(err, statefile.ErrNotFound) {
			c.count = max(count, 1)
		}
	}
	shard := statefile.ShardOf(cluster, max(count, 1))
	heartbeats, known := c.shards[shard]
	if !known {
		var err error
		if heartbeats, err = statefile.ReadHeartbeats(ctx, store, shard); err != nil && !errors.Is(err, statefile.ErrNotFound) {
			return statefile.Heartbeat{Lease: statefile.LeaseStatus{Problem: err.Error()}}
		}
		if len(c.shards) == 0 {
			c.readAt = now()
		}
		c.shards[shard] = heartbeats
	}
	return heartbeats.Of(cluster)
}
