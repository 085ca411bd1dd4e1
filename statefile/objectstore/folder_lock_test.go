//go:build unix

package objectstore

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/internal/netfs"
)

// Two agents must exclude each other during an upgrade, so the lock stays a plain flock(2) on this file.
func TestFolderLock_ExcludesPlainFlock(t *testing.T) {
	dir := t.TempDir()
	store, err := OpenFolder(dir, FolderOptions{Agent: true})
	require.NoError(t, err)
	other, err := os.Open(filepath.Join(dir, ".agent.lock"))
	require.NoError(t, err)
	defer other.Close()
	lock := func() error { return syscall.Flock(int(other.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) }
	require.ErrorIs(t, lock(), syscall.EWOULDBLOCK)

	require.NoError(t, store.Close())
	require.NoError(t, lock())
	_, err = OpenFolder(dir, FolderOptions{Agent: true})
	require.ErrorContains(t, err, "another agent")
}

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
