package wholefile

import (
	"io"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAFileIsReplacedAsAWholeAndIsItsOwnersAlone(t *testing.T) {
	name := filepath.Join(t.TempDir(), "record.json")
	require.NoError(t, os.WriteFile(name, []byte("what was there, and is longer"), 0o644))
	require.NoError(t, Write(name, []byte("new")))
	content, err := os.ReadFile(name)
	require.NoError(t, err)
	require.Equal(t, "new", string(content))
	if info, err := os.Stat(name); runtime.GOOS != "windows" {
		require.NoError(t, err)
		require.Equal(t, os.FileMode(0o600), info.Mode().Perm())
	}
	alone(t, name)
}

func TestWhatCannotBePutInItsPlaceLeavesNothing(t *testing.T) {
	folder := t.TempDir()
	name := filepath.Join(folder, "record.json")
	require.NoError(t, os.MkdirAll(filepath.Join(name, "in the way"), 0o700))
	require.Error(t, Write(name, []byte("new")))
	alone(t, name)
	require.ErrorIs(t, Write(filepath.Join(folder, "no such folder", "record.json"), []byte("new")), os.ErrNotExist)
}

func TestSaveStream(t *testing.T) {
	name := filepath.Join(t.TempDir(), "file")
	for _, mode := range []os.FileMode{0o644, 0o600} {
		require.NoError(t, SaveStream(name, mode, true, func(w io.Writer) error {
			if info, err := w.(*os.File).Stat(); runtime.GOOS != "windows" {
				require.NoError(t, err)
				require.Equal(t, mode, info.Mode().Perm(), "the mode is set before the first byte")
			}
			_, err := io.WriteString(w, "whole")
			return err
		}))
	}
	require.ErrorIs(t, Save(name, []byte("other"), 0o600, false), os.ErrExist)
	require.ErrorIs(t, SaveStream(name, 0o600, true, func(io.Writer) error { return io.ErrUnexpectedEOF }), io.ErrUnexpectedEOF)
	content, err := os.ReadFile(name)
	require.NoError(t, err)
	require.Equal(t, "whole", string(content))
	alone(t, name)
}

// alone holds that nothing stands beside a file.
func alone(t *testing.T, name string) {
	t.Helper()
	beside, err := os.ReadDir(filepath.Dir(name))
	require.NoError(t, err)
	require.Len(t, beside, 1)
}
