package backup_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/support/s3quirks"
	"ichor.maesh.dev/test/support/storetest"
	"ichor.maesh.dev/test/support/tier"
)

// slowStore delays every call, and lets some writes arrive long after they have timed out.
type slowStore struct {
	objectstore.Store
	random  *rand.Rand
	pending *sync.WaitGroup
}

func (s slowStore) delay() time.Duration {
	return time.Duration(s.random.Int64N(1 << (20 + s.random.IntN(8))))
}

func (s slowStore) Get(ctx context.Context, key, known string) (*objectstore.Object, error) {
	time.Sleep(s.delay())
	return s.Store.Get(ctx, key, known)
}

func (s slowStore) List(ctx context.Context, prefix, after string, fn func(objectstore.ObjectInfo) error) error {
	time.Sleep(s.delay())
	return s.Store.List(ctx, prefix, after, fn)
}

func (s slowStore) Put(ctx context.Context, key string, data []byte, cond objectstore.If) (string, error) {
	delay := s.delay()
	if s.random.IntN(6) == 0 {
		s.pending.Go(func() {
			time.Sleep(20 * delay)
			_, _ = s.Store.Put(ctx, key, data, cond)
		})
		return "", objectstore.ErrUnacknowledged
	}
	time.Sleep(delay)
	return s.Store.Put(ctx, key, data, cond)
}

// Three writers append to a list. Whatever was acknowledged must stay in it.
func TestMarkerLog_LosesNoAcknowledgedWrite(t *testing.T) {
	type content struct {
		Phase string `json:"phase"`
		Items []int  `json:"items"`
	}
	sealer, total := sealerOf(t, "a"), 0
	read := func(m *backup.Marker) (c content, err error) {
		raw, err := m.Read(context.Background())
		if raw != nil {
			err = json.Unmarshal(raw, &c)
		}
		return c, err
	}
	for seed := range uint64(300) {
		synctest.Test(t, func(t *testing.T) {
			bucket := storetest.NewMemory()
			var acknowledged [3][]int
			var group sync.WaitGroup
			for writer := range acknowledged {
				slow := slowStore{bucket, rand.New(rand.NewPCG(seed, uint64(writer))), &group}
				m := backup.NewMarker(s3quirks.Unconditional{Store: slow}, sealer)
				group.Go(func() {
					c, err := read(m)
					for item := 100 * writer; item < 100*writer+15; item++ {
						if err != nil {
							time.Sleep(5 * slow.delay())
							c, err = read(m)
							continue
						}
						c.Phase, c.Items = []string{"joining", "joining", backup.MarkerDone}[item%3], append(c.Items, item)
						raw, _ := json.Marshal(c)
						if err = m.Swap(t.Context(), raw); err == nil {
							acknowledged[writer] = append(acknowledged[writer], item)
						}
					}
				})
			}
			group.Wait()
			total += len(slices.Concat(acknowledged[:]...))
			final, err := read(backup.NewMarker(bucket, sealer))
			require.NoError(t, err)
			require.Subset(t, final.Items, slices.Concat(acknowledged[:]...), "seed %d", seed)
		})
	}
	require.Greater(t, total, 1000, "the writers must make progress")
}

func TestMarkerLog_ContinuesPlainMarkerAndCompacts(t *testing.T) {
	bucket, sealer := storetest.NewMemory(), sealerOf(t, "a")
	previous := ""
	for n, store := range []objectstore.Store{bucket, s3quirks.Unconditional{Store: bucket}, bucket} {
		m := backup.NewMarker(store, sealer)
		content, err := m.Read(t.Context())
		require.NoError(t, err)
		require.Equal(t, previous, string(content))
		previous = fmt.Sprintf(`{"phase":"done","n":%d}`, n)
		require.NoError(t, m.Swap(t.Context(), json.RawMessage(previous)))
	}
	require.Len(t, bucket.Snapshot(), 2, "the pointer and the last version")
	for key := range bucket.Snapshot() {
		if key != backup.MarkerKey {
			bucket.Tamper(key, []byte(previous))
		}
	}
	_, err := backup.NewMarker(bucket, sealer).Read(t.Context())
	require.ErrorAs(t, err, new(*statefile.StateForgedError))
}

func TestMarkerLog_RefusesStaleListings(t *testing.T) {
	stale := storetest.NewFaulty(storetest.NewMemory(), func(storetest.Call) storetest.Fault { return storetest.StaleList })
	m := backup.NewMarker(s3quirks.Unconditional{Store: stale}, sealerOf(t, "a"))
	_, err := m.Read(t.Context())
	require.NoError(t, err)
	require.NoError(t, m.Swap(t.Context(), json.RawMessage(`{}`)), "only the pointer is hidden")
	require.ErrorContains(t, m.Swap(t.Context(), json.RawMessage(`{}`)), "consistent listings")
}

func TestDestination_WithoutConditionalWrites(t *testing.T) {
	tier.Integration(t)
	server := startS3(t)
	for name, quirk := range map[string]s3quirks.Quirk{"ignored": s3quirks.IgnoresConditions, "rejected": s3quirks.RejectsConditions,
		"if-match-refused": s3quirks.RejectsIfMatch, "versioned-ceph": s3quirks.VersionedCeph} {
		t.Run(name, func(t *testing.T) {
			ctx := t.Context()
			d, err := backup.OpenDestination(ctx, objectstore.S3Config{Endpoint: s3quirks.Start(t, server.Endpoint, access, secret, quirk), Bucket: "backups",
				WriteGap: time.Nanosecond, Prefix: name, Credentials: &objectstore.S3Credentials{AccessKeyID: access, SecretAccessKey: secret}}, prod.owner(t))
			require.NoError(t, err)
			_, err = d.Probe(ctx)
			require.NoError(t, err)
			store(t, d.Destination, prod, at("2026-11-29 00:00:00"))
			newer := store(t, d.Destination, prod, at("2026-11-29 01:00:00"))
			_, err = d.Prune(ctx, backup.Retention{Last: 1}, backup.Guard{}, nil)
			require.NoError(t, err)

			first, second := d.Marker(), d.Marker()
			for _, m := range []*backup.Marker{first, second} {
				_, err = m.Read(ctx)
				require.NoError(t, err)
			}
			require.NoError(t, first.Swap(ctx, json.RawMessage(`{"phase":"joining"}`)))
			require.ErrorIs(t, second.Swap(ctx, json.RawMessage(`{"phase":"done"}`)), objectstore.ErrConflict)
			contents, err := d.Contents(ctx)
			require.NoError(t, err)
			require.True(t, contents.Marker)
			require.Equal(t, []backup.Snapshot{newer}, contents.Snapshots)
		})
	}
}
