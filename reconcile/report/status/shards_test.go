package status

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/support/storetest"
)

// progressReads counts the reads of progress records.
type progressReads struct {
	objectstore.Store
	count int
	err   error
}

func (s *progressReads) Get(ctx context.Context, key, known string) (*objectstore.Object, error) {
	if strings.HasSuffix(key, ".progress.json") {
		if s.count++; s.err != nil {
			return nil, s.err
		}
	}
	return s.Store.Get(ctx, key, known)
}

func TestShardCache_ReadsEachShardOnce(t *testing.T) {
	store := &progressReads{Store: storetest.NewMemory()}
	lease, err := statefile.NewLease(store.Store, statefile.LeaseOptions{Holder: "agent", Clocks: statefile.SystemClocks()})
	require.NoError(t, err)
	lease.PublishProgress(func() statefile.ShardProgress {
		return statefile.ShardProgress{Clusters: map[string]statefile.Progress{"c-7": {Current: true}}}
	})
	_, err = lease.Tick(t.Context())
	require.NoError(t, err)

	var cache ShardCache
	now := time.Now()
	read := func(n int) statefile.Heartbeat {
		return cache.heartbeat(t.Context(), store, fmt.Sprint("c-", n), func() time.Time { return now })
	}
	for n := range 100 {
		require.Equal(t, n == 7, read(n).Current)
	}
	require.Equal(t, 1, store.count)

	now, store.err = now.Add(shardMaxAge), objectstore.ErrUnavailable
	require.Contains(t, read(7).Lease.Problem, "reading the progress")
	store.err = nil
	require.True(t, read(7).Current, "a failure is not cached")
}
