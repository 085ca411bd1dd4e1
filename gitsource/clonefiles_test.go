package gitsource

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCloneFiles_FindsLooseObjects(t *testing.T) {
	folder, loose := t.TempDir(), filepath.Join("objects", "ab", "cdef")
	require.NoError(t, os.MkdirAll(filepath.Join(folder, "objects", "pack"), 0o700))
	require.IsType(t, packedClone{}, cloneFiles(folder))
	_, err := cloneFiles(folder).Open(loose)
	require.True(t, os.IsNotExist(err), "go-git tests the error this way")

	require.NoError(t, os.Mkdir(filepath.Join(folder, filepath.Dir(loose)), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(folder, loose), nil, 0o600))
	file, err := cloneFiles(folder).Open(loose)
	require.NoError(t, err)
	require.NoError(t, file.Close())
}
