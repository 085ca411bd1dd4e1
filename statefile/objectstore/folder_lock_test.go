//go:build unix

package objectstore

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/internal/netfs"
)

func TestFolderLock_RejectsEscapingLink(t *testing.T) {
	dir, outside := t.TempDir(), filepath.Join(t.TempDir(), "outside")
	require.NoError(t, os.Symlink(outside, filepath.Join(dir, agentLockName)))
	_, err := OpenFolder(dir, FolderOptions{Agent: true})
	require.ErrorContains(t, err, "locking the state directory")
	require.NoFileExists(t, outside)
}

func TestFolderLock_RejectsReplacedFolder(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "state")
	store, err := openFolder(dir, FolderOptions{}, netfs.Name)
	require.NoError(t, err)
	defer store.Close()
	require.NoError(t, os.Rename(dir, dir+".old"))
	replacement, err := OpenFolder(dir, FolderOptions{Agent: true})
	require.NoError(t, err)
	defer replacement.Close()
	_, err = store.lockForWrite(t.Context())
	require.ErrorContains(t, err, "replaced while in use")
}
