package objectstore_test

import (
	"context"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/support/s3quirks"
	"ichor.maesh.dev/test/support/storetest"
	"ichor.maesh.dev/test/support/tier"
)

// countConditions counts the conditional writes that are not those of a probe.
func countConditions(count *atomic.Int64, quirk s3quirks.Quirk) s3quirks.Quirk {
	return func(r *http.Request) *s3quirks.Refusal {
		conditional := r.Header.Get("If-Match")+r.Header.Get("If-None-Match") != ""
		if conditional && r.Method != http.MethodGet && !strings.Contains(r.URL.Path, "probe") {
			count.Add(1)
		}
		return quirk(r)
	}
}

// requireSwaps sends four conditional writes, of which two must fail.
func requireSwaps(t *testing.T, store objectstore.Store, key string) {
	t.Helper()
	first, err := store.Put(t.Context(), key, []byte("1"), objectstore.IfAbsent())
	require.NoError(t, err)
	_, err = store.Put(t.Context(), key, []byte("2"), objectstore.IfAbsent())
	require.ErrorIs(t, err, objectstore.ErrConflict)
	_, err = store.Put(t.Context(), key, []byte("3"), objectstore.IfMatch(first))
	require.NoError(t, err)
	_, err = store.Put(t.Context(), key, []byte("4"), objectstore.IfMatch(first))
	require.ErrorIs(t, err, objectstore.ErrConflict)
}

func TestWrites_FollowTheProbe(t *testing.T) {
	tier.Integration(t)
	server := startS3(t)
	var rejected atomic.Bool
	stray501 := func(r *http.Request) *s3quirks.Refusal {
		if r.Method == http.MethodPut && !rejected.Swap(true) {
			return s3quirks.RejectsConditions(r)
		}
		return nil
	}
	for name, test := range map[string]struct {
		quirk      s3quirks.Quirk
		conditions int
	}{
		"working":          {s3quirks.RequiresMD5, 10},
		"one stray 501":    {stray501, 10},
		"ignored":          {s3quirks.IgnoresConditions, 0},
		"rejected":         {s3quirks.RejectsConditions, 0},
		"If-Match refused": {s3quirks.RejectsIfMatch, 0},
		"versioned Ceph":   {s3quirks.VersionedCeph, 0},
	} {
		t.Run(name, func(t *testing.T) {
			var sent atomic.Int64
			proxy := withQuirk(t, countConditions(&sent, test.quirk))
			requireSwaps(t, objectstore.OptionalConditions(openS3(t, server, proxy)), "state")
			requireSwaps(t, objectstore.OptionalConditions(openBucket(t, server, proxy)), "index")
			requireUploads(t, openBucket(t, server, proxy))
			require.EqualValues(t, test.conditions, sent.Load())
		})
	}
}

func TestOptionalConditions_KeysThatCannotProbe(t *testing.T) {
	tier.Integration(t)
	server := startS3(t)
	for name, quirk := range map[string]s3quirks.Quirk{"working": s3quirks.RequiresMD5, "rejected": s3quirks.RejectsConditions} {
		t.Run(name, func(t *testing.T) {
			var sent atomic.Int64
			store := openS3(t, server, withQuirk(t, countConditions(&sent, func(r *http.Request) *s3quirks.Refusal {
				if strings.Contains(r.URL.Path, "probe") {
					return s3quirks.ReadOnly(r)
				}
				return quirk(r)
			})))
			requireSwaps(t, objectstore.OptionalConditions(store), "prod/inbox/a.yaml")
			require.GreaterOrEqual(t, sent.Load(), int64(4), "an unknown store gets every condition")
		})
	}
}

func TestEmulatedWrites_AreASecondApart(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	server := startS3(t)
	config := s3ConfigOf(server)
	withQuirk(t, s3quirks.ReordersQuickWrites())(&config)
	config.WriteGap = 0 // The default is under test.
	open := func() objectstore.Store {
		return objectstore.EmulateConditions(openS3(t, server, func(c *objectstore.S3Config) { *c = config }))
	}
	write := func(store objectstore.Store, text string, cond objectstore.If) string {
		t.Helper()
		etag, err := store.Put(t.Context(), "state", []byte(text), cond)
		require.NoError(t, err)
		object, err := store.Get(t.Context(), "state", "")
		require.NoError(t, err)
		require.Equal(t, text, string(object.Data))
		return etag
	}
	store := open()
	etag := write(store, "created", objectstore.IfAbsent())
	write(store, "replaced", objectstore.IfMatch(etag))
	etag = write(store, "without a condition", objectstore.If{})
	next := open()
	write(next, "by the next process", objectstore.IfMatch(etag))

	// A lease is released just after it was written, within the deadline of that call.
	lease, err := statefile.NewLease(next, statefile.LeaseOptions{Holder: "a"})
	require.NoError(t, err)
	_, err = lease.Tick(t.Context())
	require.NoError(t, err)
	require.NoError(t, lease.Release(t.Context()))
	beat, err := statefile.ReadHeartbeat(t.Context(), next, 0, "")
	require.NoError(t, err)
	require.False(t, beat.Lease.Held)
}

// cachingStore serves the first version that it read of an object for ever.
type cachingStore struct {
	objectstore.Store
	cache *storetest.Memory
}

func (s cachingStore) Get(ctx context.Context, key, known string) (*objectstore.Object, error) {
	object, err := s.Store.Get(ctx, key, "")
	if err != nil {
		return nil, err
	}
	_, _ = s.cache.Put(ctx, key, object.Data, objectstore.IfAbsent()) // A conflict keeps the first version.
	return s.cache.Get(ctx, key, known)
}

// Neither --single-agent nor a backup can use such a store, so it must not pass as one without conditions.
func TestProbe_RefusesStaleReads(t *testing.T) {
	for _, store := range []objectstore.Store{storetest.NewMemory(), s3quirks.Unconditional{Store: storetest.NewMemory()}} {
		_, err := objectstore.Probe(t.Context(), cachingStore{store, storetest.NewMemory()})
		require.ErrorContains(t, err, "does not return the last write")
		require.NotErrorIs(t, err, objectstore.ErrNoConditions)
		require.NotErrorIs(t, err, objectstore.ErrUnavailable)
	}
}
