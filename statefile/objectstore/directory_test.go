package objectstore

import (
	"os"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"
)

func TestDirectory_NetworkTakesNoLock(t *testing.T) {
	root := t.TempDir()
	d, err := OpenDirectory(root, ".")
	require.NoError(t, err)
	defer d.Close()
	d.network = true
	_, err = d.Put(t.Context(), "a", []byte("1"), IfAbsent())
	require.NoError(t, err)
	_, err = d.Put(t.Context(), "a", []byte("2"), IfAbsent())
	require.ErrorIs(t, err, ErrConflict)
	require.ErrorIs(t, d.ProbeConditions(t.Context(), "probe"), ErrNoConditions)
	entries, err := os.ReadDir(root)
	require.NoError(t, err)
	require.Len(t, entries, 1, "there is a lock file or a probe")
}

func TestSameContent(t *testing.T) {
	const chunk = 256 << 10
	for _, size := range []int{0, 1, chunk - 1, chunk, chunk + 1, 2 * chunk} {
		data := strings.Repeat("a", size)
		for other, want := range map[string]bool{data: true, data + "a": false, data[:max(size-1, 0)] + "b": false} {
			for _, pair := range [][2]string{{data, other}, {other, data}} {
				same, err := sameContent(strings.NewReader(pair[0]), iotest.HalfReader(strings.NewReader(pair[1])))
				require.NoError(t, err)
				require.Equal(t, want, same, "%d and %d bytes", len(pair[0]), len(pair[1]))
			}
		}
	}
	_, err := sameContent(strings.NewReader(""), iotest.ErrReader(ErrUnavailable))
	require.ErrorIs(t, err, ErrUnavailable)
}
