package main

import (
	"context"
	"crypto/sha256"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/drill"
	"ichor.maesh.dev/backup/survivor"
)

// copyEnv makes this program copy, encrypt and drill a database file, and end: "FILE\nBUNDLE\nFOLDER".
const copyEnv = "ICHOR_BENCH_COPY"

// stoppedMember is a control plane whose etcd has no leader, and whose database is a file.
type stoppedMember struct{ fileMember }

func (stoppedMember) EtcdStatus(context.Context) (backup.EtcdStatus, error) {
	return backup.EtcdStatus{MemberID: 1}, nil
}

func (m stoppedMember) EtcdDatabase(context.Context) (io.ReadCloser, error) {
	return os.Open(string(m.fileMember))
}

func copyAlone(order []string) error {
	_, owner, err := openBundle(order[1])
	if err != nil {
		return err
	}
	spool, err := backup.OpenSpool(order[2])
	if err != nil {
		return err
	}
	copier := survivor.Copier{Spool: spool, Passphrase: owner.Passphrase, Clock: clock.RealClock{}, Drill: drill.Run}
	copied, err := copier.Newest(context.Background(), []backup.Node{stoppedMember{fileMember(order[0])}})
	if err != nil {
		return err
	}
	return copied.Close()
}

// BenchmarkSurvivorMemory copies a large and a small database, each in a process of its own.
func BenchmarkSurvivorMemory(b *testing.B) {
	self, err := os.Executable()
	require.NoError(b, err)
	bundle := makeBundle(b)
	measure := func(size int64) measured {
		file := makeSnapshot(b, size)
		info, err := os.Stat(file)
		require.NoError(b, err)
		require.NoError(b, os.Truncate(file, info.Size()-sha256.Size))
		command := exec.CommandContext(b.Context(), self)
		command.Env = append(os.Environ(), copyEnv+"="+strings.Join([]string{file, bundle, b.TempDir()}, "\n"))
		return watch(b, command)
	}
	reportGrowth(b, measure(smallSnapshot), measure(largeSnapshot))
}
