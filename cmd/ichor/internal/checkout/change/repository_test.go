package change

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/failure"
)

func TestCheckEntryCount(t *testing.T) {
	dir := t.TempDir()
	for n := range 10 {
		folder := filepath.Join(dir, fmt.Sprint(n))
		require.NoError(t, os.Mkdir(folder, 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(folder, "a.yaml"), nil, 0o600))
	}
	require.NoError(t, checkEntryCount(".", dir, 21), "the folder itself, 10 in it, and a file in each")
	err := checkEntryCount(".", dir, 20)
	require.EqualError(t, err, ". does not look like a fleet repository: it is not in a Git checkout and has more than 20 files and directories")
	var failed *failure.Error
	require.ErrorAs(t, err, &failed)
	require.False(t, failed.Refused)
	require.Contains(t, failed.Hint, "specify its path")
}
