package access

import (
	"context"
	"errors"

	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
)

// ReadHeartbeat returns what last held a cluster's lease. It is zero if nothing ever has.
func ReadHeartbeat(ctx context.Context, store objectstore.Store, cluster string) (statefile.Heartbeat, error) {
	shards, err := statefile.ReadShards(ctx, store)
	if err != nil && !errors.Is(err, objectstore.ErrNotFound) {
		return statefile.Heartbeat{}, err
	}
	beat, err := statefile.ReadHeartbeat(ctx, store, statefile.ShardOf(cluster, max(shards, 1)), cluster)
	if errors.Is(err, objectstore.ErrNotFound) {
		err = nil
	}
	return beat, err
}
