package storetest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/objectstore"
)

// Suite runs the Store conformance tests. Each call to open must return an empty store.
func Suite(t *testing.T, open func(t *testing.T) objectstore.Store) {
	for _, test := range []struct {
		name string
		run  func(t *testing.T, store objectstore.Store)
	}{
		{"a read returns the written data and its ETag", testReadBack},
		{"a missing object is not found, and deleting it succeeds", testAbsent},
		{"an object is created once", testCreateOnce},
		{"a swap requires the current ETag", testSwap},
		{"a missing object cannot be swapped", testSwapAbsent},
		{"only one of eight concurrent creates succeeds", testCreateRace},
		{"concurrent swaps lose no update", testNoLostUpdate},
		{"a reader never sees a partial write", testNoTornRead},
		{"a read with the current ETag reports no change", testUnchanged},
		{"a listing is ordered and honours the prefix and start key", testList},
		{"a listing continues past a thousand objects", testListMany},
		{"an oversized object is rejected and not written", testTooLarge},
		{"an invalid key is rejected", testBadKeys},
		{"a call with a cancelled context does nothing", testEndedContext},
	} {
		t.Run(test.name, func(t *testing.T) {
			store := open(t)
			t.Cleanup(func() { require.NoError(t, store.Close()) })
			test.run(t, store)
		})
	}
}

func put(t *testing.T, store objectstore.Store, key, data string, cond objectstore.If) string {
	t.Helper()
	etag, err := store.Put(t.Context(), key, []byte(data), cond)
	require.NoError(t, err)
	require.NotEmpty(t, etag)
	return etag
}

func read(t *testing.T, store objectstore.Store, key string) string {
	t.Helper()
	object, err := store.Get(t.Context(), key, "")
	require.NoError(t, err)
	return string(object.Data)
}

func list(t *testing.T, store objectstore.Store, prefix, after string) []string {
	t.Helper()
	var keys []string
	require.NoError(t, store.List(t.Context(), prefix, after, func(info objectstore.ObjectInfo) error {
		keys = append(keys, info.Key)
		return nil
	}))
	return keys
}

func testReadBack(t *testing.T, store objectstore.Store) {
	for _, data := range []string{"x", "", strings.Repeat("0123456789abcdef", 1<<16)} {
		etag := put(t, store, "prod/state.json", data, objectstore.If{})
		object, err := store.Get(t.Context(), "prod/state.json", "")
		require.NoError(t, err)
		require.Equal(t, "prod/state.json", object.Key)
		require.Equal(t, len(data), len(object.Data))
		require.Equal(t, data, string(object.Data))
		require.Equal(t, etag, object.ETag)
		require.False(t, object.Modified.IsZero())
		require.Equal(t, etag, put(t, store, "prod/state.json", data, objectstore.If{}), "equal content has an equal ETag")
	}
	data := []byte("mine")
	_, err := store.Put(t.Context(), "prod/state.json", data, objectstore.If{})
	require.NoError(t, err)
	clear(data)
	object, err := store.Get(t.Context(), "prod/state.json", "")
	require.NoError(t, err)
	clear(object.Data)
	require.Equal(t, "mine", read(t, store, "prod/state.json"), "the store must not share buffers with the caller")
}

func testAbsent(t *testing.T, store objectstore.Store) {
	_, err := store.Get(t.Context(), "prod/state.json", "")
	require.ErrorIs(t, err, objectstore.ErrNotFound)
	require.ErrorContains(t, err, "prod")
	require.NoError(t, store.Delete(t.Context(), "prod/state.json"))
	require.Empty(t, list(t, store, "", ""))

	put(t, store, "prod/state.json", "1", objectstore.If{})
	require.NoError(t, store.Delete(t.Context(), "prod/state.json"))
	_, err = store.Get(t.Context(), "prod/state.json", "")
	require.ErrorIs(t, err, objectstore.ErrNotFound)
	_, err = store.Get(t.Context(), "prod", "")
	require.ErrorIs(t, err, objectstore.ErrNotFound, "a directory is not an object")
}

func testCreateOnce(t *testing.T, store objectstore.Store) {
	put(t, store, "leases/shards.json", "1", objectstore.IfAbsent())
	for _, data := range []string{"1", "2"} {
		_, err := store.Put(t.Context(), "leases/shards.json", []byte(data), objectstore.IfAbsent())
		require.ErrorIs(t, err, objectstore.ErrConflict)
	}
	require.Equal(t, "1", read(t, store, "leases/shards.json"))
}

func testSwap(t *testing.T, store objectstore.Store) {
	first := put(t, store, "prod/state.json", "1", objectstore.IfAbsent())
	second := put(t, store, "prod/state.json", "2", objectstore.IfMatch(first))
	require.NotEqual(t, first, second)
	_, err := store.Put(t.Context(), "prod/state.json", []byte("3"), objectstore.IfMatch(first))
	require.ErrorIs(t, err, objectstore.ErrConflict)
	require.Equal(t, "2", read(t, store, "prod/state.json"))
}

func testSwapAbsent(t *testing.T, store objectstore.Store) {
	etag := put(t, store, "prod/state.json", "1", objectstore.If{})
	require.NoError(t, store.Delete(t.Context(), "prod/state.json"))
	_, err := store.Put(t.Context(), "prod/state.json", []byte("2"), objectstore.IfMatch(etag))
	require.ErrorIs(t, err, objectstore.ErrConflict)
	_, err = store.Get(t.Context(), "prod/state.json", "")
	require.ErrorIs(t, err, objectstore.ErrNotFound)
}

func testCreateRace(t *testing.T, store objectstore.Store) {
	for round := range 5 {
		key := fmt.Sprintf("race/%d.json", round)
		won := make([]bool, 8)
		var group sync.WaitGroup
		for i := range won {
			group.Go(func() {
				_, err := store.Put(t.Context(), key, []byte(strconv.Itoa(i)), objectstore.IfAbsent())
				won[i] = err == nil
			})
		}
		group.Wait()
		var winners []string
		for i, ok := range won {
			if ok {
				winners = append(winners, strconv.Itoa(i))
			}
		}
		require.Len(t, winners, 1)
		require.Equal(t, winners[0], read(t, store, key))
	}
}

// Each write appends a word, and every acknowledged one must stay.
func testNoLostUpdate(t *testing.T, store objectstore.Store) {
	const writers, each = 4, 10
	const mostAttempts = 1000
	put(t, store, "list.json", "start", objectstore.IfAbsent())
	var acknowledged [writers][]string
	var group sync.WaitGroup
	for writer := range writers {
		group.Go(func() {
			for attempt := 0; len(acknowledged[writer]) < each; attempt++ {
				object, err := store.Get(t.Context(), "list.json", "")
				if err != nil {
					t.Errorf("reading: %v", err)
					return
				}
				word := fmt.Sprintf("%d-%d", writer, attempt)
				_, err = store.Put(t.Context(), "list.json", fmt.Appendf(nil, "%s %s", object.Data, word), objectstore.IfMatch(object.ETag))
				// Ceph RGW responds with status 500 to some of the writers that lose a race.
				lost := errors.Is(err, objectstore.ErrConflict) || errors.Is(err, objectstore.ErrUnacknowledged)
				switch {
				case err == nil:
					acknowledged[writer] = append(acknowledged[writer], word)
				case !lost || attempt >= mostAttempts:
					t.Errorf("writing, in attempt %d: %v", attempt, err)
					return
				}
			}
		})
	}
	group.Wait()
	require.Subset(t, strings.Fields(read(t, store, "list.json")), slices.Concat(acknowledged[:]...))
}

func testNoTornRead(t *testing.T, store objectstore.Store) {
	content := func(i int) string { return strings.Repeat(string(rune('a'+i%26)), 1000+i*3000) }
	put(t, store, "torn.json", content(0), objectstore.If{})
	ctx, cancel := context.WithCancel(t.Context())
	var group sync.WaitGroup
	for range 2 {
		group.Go(func() {
			for ctx.Err() == nil {
				object, err := store.Get(context.WithoutCancel(ctx), "torn.json", "")
				if err != nil {
					t.Errorf("reading: %v", err)
					return
				}
				first := object.Data[:1]
				if whole := strings.Count(string(object.Data), string(first)); whole != len(object.Data) || (whole-1000)%3000 != 0 {
					t.Errorf("%d bytes, %d of them %s", len(object.Data), whole, first)
					return
				}
			}
		})
	}
	for i := range 40 {
		put(t, store, "torn.json", content(i%10), objectstore.If{})
	}
	cancel()
	group.Wait()
}

func testUnchanged(t *testing.T, store objectstore.Store) {
	etag := put(t, store, "prod/state.json", "1", objectstore.If{})
	_, err := store.Get(t.Context(), "prod/state.json", etag)
	require.ErrorIs(t, err, objectstore.ErrUnchanged)
	put(t, store, "prod/state.json", "2", objectstore.If{})
	object, err := store.Get(t.Context(), "prod/state.json", etag)
	require.NoError(t, err)
	require.Equal(t, "2", string(object.Data))
}

func testList(t *testing.T, store objectstore.Store) {
	keys := []string{"a/audit/0000000001.json", "a/audit/0000000002.json", "a/state.json", "a.json", "ab/state.json", "b/state.json"}
	for _, key := range keys {
		put(t, store, key, key, objectstore.If{})
	}
	require.Equal(t, []string{"a.json", "a/audit/0000000001.json", "a/audit/0000000002.json", "a/state.json", "ab/state.json", "b/state.json"},
		list(t, store, "", ""))
	require.Equal(t, []string{"a/audit/0000000001.json", "a/audit/0000000002.json", "a/state.json"}, list(t, store, "a/", ""))
	require.Equal(t, []string{"a/state.json", "ab/state.json"}, list(t, store, "a", "a/audit/0000000003.json"))
	require.Equal(t, []string{"a/audit/0000000002.json"}, list(t, store, "a/audit/", "a/audit/0000000001.json"))
	require.Empty(t, list(t, store, "a/inbox/", ""))
	require.Empty(t, list(t, store, "c/", ""))

	stop := fmt.Errorf("enough")
	seen := 0
	first, err := store.Get(t.Context(), "a.json", "")
	require.NoError(t, err)
	err = store.List(t.Context(), "", "", func(info objectstore.ObjectInfo) error {
		require.Equal(t, int64(len(info.Key)), info.Size)
		require.Contains(t, []string{"", first.ETag}, info.ETag)
		require.False(t, info.Modified.IsZero())
		seen++
		return stop
	})
	require.ErrorIs(t, err, stop)
	require.Equal(t, 1, seen)
}

func testListMany(t *testing.T, store objectstore.Store) {
	const objects, parallel = 1100, 8
	var group sync.WaitGroup
	for worker := range parallel {
		group.Go(func() {
			for i := worker; i < objects; i += parallel {
				if _, err := store.Put(t.Context(), fmt.Sprintf("many/%06d.json", i), []byte("x"), objectstore.If{}); err != nil {
					t.Errorf("writing: %v", err)
					return
				}
			}
		})
	}
	group.Wait()
	keys := list(t, store, "many/", "")
	require.Len(t, keys, objects)
	for i, key := range keys {
		require.Equal(t, fmt.Sprintf("many/%06d.json", i), key)
	}
	require.Len(t, list(t, store, "many/", "many/000004.json"), objects-5)
}

func testTooLarge(t *testing.T, store objectstore.Store) {
	_, err := store.Put(t.Context(), "large.json", make([]byte, objectstore.MaxObject+1), objectstore.If{})
	require.ErrorIs(t, err, objectstore.ErrTooLarge)
	_, err = store.Get(t.Context(), "large.json", "")
	require.ErrorIs(t, err, objectstore.ErrNotFound)
}

func testBadKeys(t *testing.T, store objectstore.Store) {
	for _, key := range []string{"", "/", "a//b", "../a", "a/../b", ".hidden", "a/.b", "a b", "a\nb", "ä", "a/", strings.Repeat("a", 513)} {
		_, err := store.Put(t.Context(), key, []byte("x"), objectstore.If{})
		require.Error(t, err, key)
		_, err = store.Get(t.Context(), key, "")
		require.Error(t, err, key)
		require.Error(t, store.Delete(t.Context(), key), key)
	}
	require.Empty(t, list(t, store, "", ""))
}

func testEndedContext(t *testing.T, store objectstore.Store) {
	put(t, store, "there.json", "x", objectstore.If{})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := store.Put(ctx, "a.json", []byte("x"), objectstore.If{})
	require.ErrorIs(t, err, context.Canceled)
	require.NotErrorIs(t, err, objectstore.ErrUnacknowledged, "an unsent write has a known outcome")
	_, err = store.Get(ctx, "there.json", "")
	require.Error(t, err)
	require.Error(t, store.Delete(ctx, "there.json"))
	require.Error(t, store.List(ctx, "", "", func(objectstore.ObjectInfo) error {
		t.Error("the listing returned an object")
		return nil
	}))
	require.Equal(t, []string{"there.json"}, list(t, store, "", ""))
}
