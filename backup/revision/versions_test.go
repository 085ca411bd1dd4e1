package revision

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLook_StorageVersion(t *testing.T) {
	const snapshot = "testdata/etcd-3.7.snapshot" // written by etcd 3.7.1
	contents, err := Look(t.Context(), snapshot)
	require.NoError(t, err)
	require.Equal(t, "3.7.0", contents.StorageVersion)

	raised, err := Rewrite(t.Context(), snapshot, filepath.Join(t.TempDir(), "raised"), 1_000_000)
	require.NoError(t, err)
	require.Equal(t, "3.7.0", raised.StorageVersion)
}
