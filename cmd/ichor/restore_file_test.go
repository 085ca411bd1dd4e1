//go:build !unit

package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
)

func TestRecoverCluster_FileAndTarget(t *testing.T) {
	b := newRestoreBench(t, "127.0.89.211", 3)
	b.bucket(time.Date(2026, 11, 29, 10, 0, 0, 0, time.UTC), 5)
	b.backup()
	file := filepath.Join(b.dir, "etcd.snapshot")
	run := func(key []byte, more ...string) (int, string) {
		require.NoError(t, os.WriteFile(file, snapshotWithSecret("secretbox", key), 0o600))
		code, out, said := b.runUntil(nil, slices.Concat(b.typed(pageCommands(t)[1]), []string{"--work", filepath.Join(b.dir, "work"), "--file", file}, more)...)
		return code, out + said
	}
	code, said := run(make([]byte, 32))
	require.Equal(t, cli.ExitNo, code, said)
	require.Contains(t, said, "is from another cluster")
	require.Zero(t, b.accepted("cp-1", "ApplyConfiguration"))

	key := encryptionKey(t, b.bundle)
	code, said = run(key, "--dry-run", "--target", "cp-2")
	require.Zero(t, code, said)
	require.Contains(t, said, "cp-2 will recover etcd")
	code, said = run(key, "--dry-run", "--target", "cp-2", "--control-plane", "cp-1=127.0.89.211", "--control-plane", "cp-3")
	require.Equal(t, cli.ExitNo, code, said)
	require.Contains(t, said, "cp-2 cannot be the target, because it is not one of the control planes being recovered")
}
