package filecache

import (
	"io/fs"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

// ids is a tree that has only content IDs.
type ids map[string]string

func (ids) Open(string) (fs.File, error)   { return nil, fs.ErrNotExist }
func (t ids) ContentID(name string) string { return t[name] }

// derives reports whether Get had to derive the result.
func derives(c *Cache[int], tree fs.FS, name string, keep bool) (derived bool) {
	c.Get(tree, name, func() (int, bool) {
		derived = true
		return 1, keep
	})
	return derived
}

func TestCache_KeysByNameAndContent(t *testing.T) {
	c := &Cache[int]{}
	require.True(t, derives(c, ids{"a": "1"}, "a", true))
	require.False(t, derives(c, ids{"a": "1"}, "a", true))
	require.True(t, derives(c, ids{"b": "1"}, "b", true), "another name")
	require.True(t, derives(c, ids{"a": "2"}, "a", true), "other content")
	require.True(t, derives(c, ids{}, "a", true), "a deleted file")
}

func TestCache_KeepsNothingUnidentified(t *testing.T) {
	c := &Cache[int]{}
	for range 2 {
		require.True(t, derives(c, fstest.MapFS{"a": {}}, "a", true), "a tree without IDs")
		require.True(t, derives(c, ids{"a": "1"}, "a", false), "a result that must not be kept")
		require.True(t, derives(nil, ids{"a": "1"}, "a", true), "no cache")
	}
}

func TestCache_SweepDropsUnusedResults(t *testing.T) {
	c, tree := &Cache[int]{}, ids{"a": "1", "b": "2"}
	derives(c, tree, "a", true)
	derives(c, tree, "b", true)
	c.Sweep()
	derives(c, tree, "a", true)
	c.Sweep()
	require.False(t, derives(c, tree, "a", true))
	require.True(t, derives(c, tree, "b", true))
}

func TestCache_SeedMatchesGitsBlobName(t *testing.T) {
	const hello = "ce013625030ba8dba906f756967f9e9ca394464a" // echo hello | git hash-object --stdin
	c := &Cache[int]{}
	c.Seed("a", []byte("hello\n"), 1)
	c.Seed("b", []byte("edited\n"), 2)
	tree := ids{"a": hello, "b": hello, "c": hello}
	require.False(t, derives(c, tree, "a", true))
	require.True(t, derives(c, tree, "b", true))
	require.True(t, derives(c, tree, "c", true))
}
