package backup_test

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/statefile/objectstore"
)

func openDirectory(t *testing.T, root, name string) *backup.Destination {
	t.Helper()
	require.NoError(t, os.MkdirAll(filepath.Join(root, name), 0o700))
	d, err := backup.OpenDirectory(root, name, prod.owner(t))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, d.Close()) })
	return d.Destination
}

func TestDirectory_StoresVerifiesAndPrunes(t *testing.T) {
	root := t.TempDir()
	d := openDirectory(t, root, "etcd/prod")
	file := func(name string) string { return filepath.Join(root, "etcd", "prod", name) }
	_, err := d.Probe(t.Context())
	require.NoError(t, err)
	old := store(t, d, prod, at("2026-11-29 10:00:00"))
	damaged := store(t, d, prod, at("2026-11-29 11:00:00"))
	newest := store(t, d, prod, at("2026-11-29 12:00:00"))
	size, _, err := d.Verify(t.Context(), newest.Name, newest.SHA256)
	require.NoError(t, err)
	require.Equal(t, newest.Size, size)

	// A file has no metadata, so its key tells whose it is.
	own, foreign := backup.ObjectName(at("2026-11-29 09:00:00")), backup.ObjectName(at("2026-11-29 09:30:00"))
	require.NoError(t, d.Put(t.Context(), own, take(t, prod, old.Time).Sealed(), 1))
	require.NoError(t, d.Put(t.Context(), foreign, take(t, cluster{"other-id", "other-secret"}, old.Time).Sealed(), 1))
	require.ErrorIs(t, d.Put(t.Context(), own, take(t, prod, old.Time).Sealed(), 1), objectstore.ErrConflict)
	require.NoError(t, os.WriteFile(file(damaged.Name), make([]byte, damaged.SealedSize), 0o600))
	require.NoError(t, os.Chtimes(file(damaged.Name), damaged.Time, damaged.Time))
	contents, err := d.Contents(t.Context())
	require.NoError(t, err)
	require.Equal(t, [][]string{{own}, {foreign}, {damaged.Name}}, [][]string{contents.Unlisted, contents.Foreign, contents.Missing()})

	require.NoError(t, os.Remove(file(foreign)))
	_, err = d.Prune(t.Context(), backup.Retention{Last: 1}, backup.Guard{}, nil)
	require.NoError(t, err)
	require.NoFileExists(t, file(old.Name))
	require.FileExists(t, file(own))
	require.FileExists(t, file(newest.Name))
}

func TestDirectory_StaysBelowRoot(t *testing.T) {
	root, outside := t.TempDir(), t.TempDir()
	require.NoError(t, os.Symlink(outside, filepath.Join(root, "link")))
	require.NoError(t, os.Symlink("..", filepath.Join(root, "up")))
	for _, name := range []string{"link", "link/prod", "up/" + filepath.Base(outside) + "/prod", "../" + filepath.Base(outside) + "/prod", outside + "/prod"} {
		_, err := backup.OpenDirectory(root, name, prod.owner(t))
		require.ErrorContains(t, err, "escapes", name)
	}
	// A link in the place of the index is not followed either.
	d := openDirectory(t, root, "prod")
	require.NoError(t, os.Symlink(filepath.Join(outside, "index"), filepath.Join(root, "prod", "etcd-index.json")))
	_, err := d.Contents(t.Context())
	require.ErrorContains(t, err, "escapes")
	entries, err := os.ReadDir(outside)
	require.NoError(t, err)
	require.Empty(t, entries)

	_, err = backup.OpenDirectory("", "prod", prod.owner(t))
	require.ErrorContains(t, err, "set --backup-root")
	_, err = backup.OpenDirectory(filepath.Join(root, "unmounted"), "prod", prod.owner(t))
	require.ErrorIs(t, err, os.ErrNotExist)
}

func TestDirectory_MarkerExcludesSecondWriter(t *testing.T) {
	root := t.TempDir()
	first, second := openDirectory(t, root, "prod").Marker(), openDirectory(t, root, "prod").Marker()
	for _, m := range []*backup.Marker{first, second} {
		_, err := m.Read(t.Context())
		require.NoError(t, err)
	}
	require.NoError(t, first.Swap(t.Context(), []byte(`{"phase":"first"}`)))
	require.ErrorIs(t, second.Swap(t.Context(), []byte(`{"phase":"second"}`)), objectstore.ErrConflict)
	log, err := filepath.Glob(filepath.Join(root, "prod", "etcd-restore.log.*"))
	require.NoError(t, err)
	require.NotEmpty(t, log, "the marker must not depend on file locks")
}

func TestDirectory_CopyIsReadOnce(t *testing.T) {
	root, other := t.TempDir(), t.TempDir()
	moved := store(t, openDirectory(t, root, "prod"), prod, at("2026-11-29 10:00:00"))
	require.NoError(t, os.CopyFS(other, os.DirFS(root)))
	require.NoError(t, os.Chtimes(filepath.Join(other, "prod", moved.Name), moved.Time, moved.Time))
	directory, err := objectstore.OpenDirectory(other, "prod")
	require.NoError(t, err)
	defer directory.Close()
	counted := &renamed{Objects: directory}
	for n := range 3 {
		d := backup.NewDestination(counted, "prod", prod.owner(t))
		contents, err := d.Contents(t.Context())
		require.NoError(t, err)
		require.Empty(t, contents.Missing())
		store(t, d, prod, moved.Time.Add(time.Duration(n+1)*time.Hour))
	}
	require.Equal(t, 1, counted.downloads)
}

func TestDirectory_RemovesStaleTemporaryFiles(t *testing.T) {
	root := t.TempDir()
	d := openDirectory(t, root, "prod")
	stale, fresh := filepath.Join(root, "prod", ".tmp-a"), filepath.Join(root, "prod", ".tmp-b")
	require.NoError(t, os.WriteFile(stale, nil, 0o600))
	require.NoError(t, os.WriteFile(fresh, nil, 0o600))
	require.NoError(t, os.Chtimes(stale, time.Time{}, time.Now().Add(-2*time.Hour)))
	for range 2 { // The same content again is no conflict.
		require.NoError(t, d.Put(t.Context(), backup.ObjectName(at("2026-11-29 10:00:00")), io.NewSectionReader(bytes.NewReader([]byte("x")), 0, 1), 1))
	}
	require.NoFileExists(t, stale)
	require.FileExists(t, fresh)
}
