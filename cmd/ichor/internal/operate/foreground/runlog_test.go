package foreground

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCreate_KeepsTheNewestLogsPrivate(t *testing.T) {
	dir := t.TempDir()
	notes := filepath.Join(dir, "0-notes.log")
	require.NoError(t, os.WriteFile(notes, nil, 0o600))
	var paths []string
	for n := range int64(maxFiles + 3) {
		log, err := createLog(dir, time.Unix(n, 0))
		require.NoError(t, err)
		require.NoError(t, log.Close())
		paths = append(paths, log.Path())
	}
	left, err := filepath.Glob(filepath.Join(dir, "*"))
	require.NoError(t, err)
	require.ElementsMatch(t, append(paths[3:], notes), left)
	if runtime.GOOS == "windows" {
		return
	}
	for path, mode := range map[string]os.FileMode{dir: 0o700, paths[3]: 0o600} {
		info, err := os.Stat(path)
		require.NoError(t, err)
		require.Equal(t, mode, info.Mode().Perm())
	}
}

func TestWrite_KeepsTheEndOfALongLog(t *testing.T) {
	log, err := createLog(t.TempDir(), time.Now())
	require.NoError(t, err)
	defer log.Close()
	line := strings.Repeat("x", 9999) + "\n"
	for range 3 * maxSize / len(line) {
		fmt.Fprint(log, line)
	}
	fmt.Fprint(log, "failed\n")
	data, err := os.ReadFile(log.Path())
	require.NoError(t, err)
	require.LessOrEqual(t, len(data), maxSize)
	require.Equal(t, dropped+"failed\n", strings.ReplaceAll(string(data), line, ""))
}
