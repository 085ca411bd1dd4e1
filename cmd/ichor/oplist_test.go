package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
)

func TestOperationList_UnreadableInboxIsNotEmpty(t *testing.T) {
	b := newOpBench(t)
	code, _, errText := b.run(b.withState("node", "reboot", "w-1", "--key", b.key, "--yes", "--via-state")...)
	require.Zero(t, code, errText)
	files, err := filepath.Glob(filepath.Join(b.state, "prod", "inbox", "*.sig"))
	require.NoError(t, err)
	require.Len(t, files, 1)
	require.NoError(t, os.Remove(files[0]))
	require.NoError(t, os.Symlink(filepath.Base(files[0]), files[0])) // The loop fails every read.

	code, _, errText = b.run(b.withState("operation", "list")...)
	require.Equal(t, cli.ExitCannot, code)
	require.Contains(t, errText, "inbox")
}
