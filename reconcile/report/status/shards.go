package status

import (
	"context"
	"errors"
	"sync"
	"time"

	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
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
func (c *ShardCache) heartbeat(ctx context.Context, store objectstore.Store, cluster string, now func() time.Time) statefile.Heartbeat {
	c.mu.Lock()
	defer c.mu.Unlock()
	count, _ := c.readCount(ctx, store, now) // Most states have one shard, and its lease shows whether the store works.
	heartbeats, err := c.readShard(ctx, store, statefile.ShardOf(cluster, count), now)
	if err != nil {
		return statefile.Heartbeat{Lease: statefile.LeaseStatus{Problem: err.Error()}}
	}
	return heartbeats.Of(cluster)
}

// blocked returns the clusters that the agents of all shards cannot manage.
func (c *ShardCache) blocked(ctx context.Context, store objectstore.Store, now func() time.Time) (names []string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	count, err := c.readCount(ctx, store, now)
	if err != nil {
		return nil, err
	}
	for shard := range count {
		heartbeats, err := c.readShard(ctx, store, shard, now)
		if err != nil {
			return nil, err
		}
		names = append(names, heartbeats.Blocked()...)
	}
	return names, nil
}

// readCount returns the number of shards, or 1 with an error. It first forgets what is too old.
func (c *ShardCache) readCount(ctx context.Context, store objectstore.Store, now func() time.Time) (int, error) {
	if c.shards == nil || now().Sub(c.readAt).Abs() >= shardMaxAge {
		c.shards, c.count = map[int]statefile.Heartbeats{}, 0
	}
	if c.count == 0 {
		count, err := statefile.ReadShards(ctx, store)
		if err != nil && !errors.Is(err, objectstore.ErrNotFound) {
			return 1, err
		}
		c.count = max(count, 1)
	}
	return c.count, nil
}

func (c *ShardCache) readShard(ctx context.Context, store objectstore.Store, shard int, now func() time.Time) (statefile.Heartbeats, error) {
	if heartbeats, known := c.shards[shard]; known {
		return heartbeats, nil
	}
	heartbeats, err := statefile.ReadHeartbeats(ctx, store, shard)
	if err != nil && !errors.Is(err, objectstore.ErrNotFound) {
		return statefile.Heartbeats{}, err
	}
	if len(c.shards) == 0 {
		c.readAt = now()
	}
	c.shards[shard] = heartbeats
	return heartbeats, nil
}
