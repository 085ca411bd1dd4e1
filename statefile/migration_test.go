package statefile_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/support/s3quirks"
	"ichor.maesh.dev/test/support/storetest"
)

const (
	stateKey    = "prod/state.json"
	originalKey = "prod/state.format-1.json"
)

// storeFormat1 stores a state in format 1 with an open reboot, and with an audit event that has no object yet.
func storeFormat1(t *testing.T, store objectstore.Store, generation uint64) []byte {
	t.Helper()
	scratch := storetest.NewMemory()
	create(t, scratch, "old")
	record, err := statefile.DecodeRecord(testSealer(t), stateKey, scratch.Snapshot()[stateKey])
	require.NoError(t, err)
	var created struct {
		Audit json.RawMessage `json:"audit"`
	}
	require.NoError(t, json.Unmarshal(record.Content, &created))
	require.Contains(t, string(created.Audit), "StateCreated")

	content := fmt.Appendf(nil, `{"schemaVersion":1,"cluster":{"name":"prod"},"writer":{"id":"old","epoch":1},`+
		`"intent":{"nonce":"n1","action":"reboot","machine":"w-1","digest":"c2"},"rollout":{"machine":"w-1","phase":"reboot"},"audit":%s}`, created.Audit)
	data, err := statefile.EncodeRecord(testSealer(t), stateKey, generation, objectstore.NewNonce(), content)
	require.NoError(t, err)
	_, err = store.Put(t.Context(), stateKey, data, objectstore.If{})
	require.NoError(t, err)
	return data
}

func read(t *testing.T, store objectstore.Store, key string) []byte {
	t.Helper()
	object, err := store.Get(t.Context(), key, "")
	require.NoError(t, err)
	return object.Data
}

func TestMigration_ReadersWriteNothing(t *testing.T) {
	store := storetest.NewMemory()
	storeFormat1(t, store, 1)
	_, writesBefore := store.Counts()

	loaded, err := open(t, store, "laptop").Load(t.Context())
	require.NoError(t, err)
	require.Equal(t, clusterstate.OwnerRollout, loaded.LoneIntent().Owner)
	peeked, err := open(t, store, "", func(o *statefile.Options) { o.Sealer = nil }).Peek(t.Context())
	require.NoError(t, err)
	require.Equal(t, loaded, peeked)
	_, err = statefile.VerifyAudit(t.Context(), store, testSealer(t), "prod")
	require.NoError(t, err)

	_, writes := store.Counts()
	require.Equal(t, writesBefore, writes)
}

func TestMigration_ChecksTheSealFirst(t *testing.T) {
	store := storetest.NewMemory()
	store.Tamper(stateKey, bytes.Replace(storeFormat1(t, store, 1), []byte("w-1"), []byte("w-2"), 1))
	_, err := open(t, store, "new").TakeOver(t.Context())
	require.ErrorAs(t, err, new(*statefile.StateForgedError))
	require.NotContains(t, store.Snapshot(), originalKey)
}

func TestMigration_KeepsTheLastObjectOfFormat1(t *testing.T) {
	store := storetest.NewMemory()
	first := storeFormat1(t, store, 1)
	dying := storetest.NewFaulty(store, func(c storetest.Call) storetest.Fault {
		if c.Op == storetest.Put && c.Key == stateKey {
			return storetest.CrashBefore
		}
		return storetest.None
	})
	_, err := open(t, dying, "new").TakeOver(t.Context())
	require.ErrorIs(t, err, storetest.ErrCrashed)
	require.Equal(t, first, read(t, store, originalKey))

	last := storeFormat1(t, store, 2) // The older agent has continued.
	for _, writer := range []string{"newer", "newest"} {
		_, err = open(t, store, writer).TakeOver(t.Context())
		require.NoError(t, err)
		require.Equal(t, last, read(t, store, originalKey))
	}
}

func TestMigration_KeepsTheVersionsOfOtherObjects(t *testing.T) {
	store := storetest.NewMemory()
	storeFormat1(t, store, 1)
	writer := open(t, store, "new")
	_, err := writer.TakeOver(t.Context())
	require.NoError(t, err)
	require.NoError(t, writer.StoreJournal(t.Context(), clusterstate.Journal{}))
	require.NoError(t, statefile.AgreeShards(t.Context(), store, 1))

	require.Contains(t, string(read(t, store, stateKey)), `"content":{"schemaVersion":2,`)
	for _, key := range []string{"prod/history.json", "leases/shards.json"} {
		require.Contains(t, string(read(t, store, key)), `{"schemaVersion":1`)
	}
}

func TestMigration_KilledInADirectory(t *testing.T) {
	killMigration(t, func(t *testing.T) objectstore.Store { return openFolder(t, t.TempDir(), true) })
	killMigration(t, func(t *testing.T) objectstore.Store {
		return objectstore.EmulateConditions(s3quirks.Unconditional{Store: openFolder(t, t.TempDir(), true)})
	})
}

func TestMigration_KilledOnS3(t *testing.T) {
	server := startS3(t)
	killMigration(t, func(t *testing.T) objectstore.Store { return openS3(t, server) })

	proxy := s3quirks.Start(t, server.Endpoint, canaryAccess, canarySecret, s3quirks.IgnoresConditions)
	killMigration(t, func(t *testing.T) objectstore.Store {
		return objectstore.EmulateConditions(openS3(t, server, func(c *objectstore.S3Config) { c.Endpoint = proxy }))
	})
}

// killMigration injects each fault at each write of a takeover, and lets another writer finish.
func killMigration(t *testing.T, newStore func(*testing.T) objectstore.Store) {
	const writes = 5 // The copy, the state, and three audit events.
	for _, fault := range []storetest.Fault{storetest.CrashBefore, storetest.CrashAfter, storetest.LostReply, storetest.LateRequest} {
		for n := 1; n <= writes; n++ {
			store, puts := newStore(t), 0
			original := storeFormat1(t, store, 1)
			want, err := open(t, store, "reader").Load(t.Context())
			require.NoError(t, err)
			faulty := storetest.NewFaulty(store, func(c storetest.Call) storetest.Fault {
				if c.Op != storetest.Put {
					return storetest.None
				}
				if puts++; puts != n {
					return storetest.None
				}
				return fault
			})
			_, _ = open(t, faulty, "first").TakeOver(t.Context())
			require.GreaterOrEqual(t, puts, n, "the takeover has fewer writes")

			got, err := open(t, store, "second").TakeOver(t.Context())
			require.NoError(t, err)
			require.Equal(t, want.Flights, got.Flights, "the intent keeps its call from being repeated")
			require.Equal(t, original, read(t, store, originalKey))
			report, err := statefile.VerifyAudit(t.Context(), store, testSealer(t), "prod")
			require.NoError(t, err)
			require.Empty(t, report.Problems)
			require.Equal(t, "StateCreated", report.Events[0].Action)
			migrations := xslices.Filter(report.Events, func(e statefile.Event) bool { return e.Action == "StateMigrated" })
			require.Len(t, migrations, 1)
		}
	}
}
