//go:build !unit

package main

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/test/support/s3quirks"
)

func TestLong_RecoverCluster_LimitedBuckets(t *testing.T) {
	b := newRestoreBench(t, "127.0.90.151", 1)
	b.bucket(time.Date(2026, 11, 29, 10, 0, 0, 0, time.UTC), 50)
	destination, owner := b.place()
	server := b.s3
	use := func(quirk s3quirks.Quirk) {
		b.s3 = s3quirks.Start(t, server, canaryAccess, canarySecret, quirk)
		b.backup()
	}
	// run runs the command with a work directory, and interrupts it once it has made the given call.
	run := func(work, until string, more ...string) (int, string) {
		before := b.accepted("cp-1", until)
		code, _, said := b.runUntil(func() bool { return until != "" && b.accepted("cp-1", until) > before },
			slices.Concat(b.typed(pageCommands(t)[1]), []string{"--work", filepath.Join(b.dir, work), "--wipe", "cp-1"}, more)...)
		return code, said
	}
	fails := func(want, work, until string, more ...string) {
		t.Helper()
		code, said := run(work, until, more...)
		require.NotZero(t, code, said)
		require.Contains(t, said, want)
	}
	finishes := func(work string, bootstraps int) {
		t.Helper()
		code, said := run(work, "")
		require.Zero(t, code, said)
		b.whole(50, "cp-1")
		require.Equal(t, bootstraps, b.accepted("cp-1", "Bootstrap"))
		require.Equal(t, bootstraps-1, b.accepted("cp-1", "Reset"))
	}

	use(s3quirks.RejectsConditions)
	fails("was interrupted", "a", "Bootstrap")
	use(s3quirks.ReadOnly)
	fails("the marker of an unfinished restore", "a", "")
	use(s3quirks.RejectsConditions)
	finishes("b", 1)

	use(s3quirks.ReadOnly)
	fails("treats the destination as read-only", "a", "Reset")
	fails("whose marker is elsewhere", "b", "")
	fails("was interrupted", "b", "EtcdRecover", "--start-over")
	fails("another restore has replaced", "a", "")
	use(s3quirks.IgnoresConditions)
	fails("whose marker is elsewhere", "c", "")

	// It resumes from its own marker and copy, although the keys can now write.
	contents, err := destination.Look(t.Context())
	require.NoError(t, err)
	require.NoError(t, destination.Unpin(t.Context(), contents.Snapshots[0].Name))
	if b.accepted("cp-1", "Bootstrap") == 1 {
		fails("was interrupted", "b", "Bootstrap")
	}
	use(s3quirks.ReadOnly)
	finishes("b", 2)
	fails("another restore has replaced", "a", "")
	require.NoFileExists(t, filepath.Join(b.dir, "b", backup.PinnedName(contents.Snapshots[0].SHA256)))
	require.Empty(t, b.withState(owner, nil).LastRestore.Pinned)
}

func TestSingleAgent_StoreRejectsConditions(t *testing.T) {
	b := newRestoreBench(t, "127.0.90.161", 1)
	b.bucket(time.Date(2026, 11, 29, 10, 0, 0, 0, time.UTC), 1)
	b.s3 = s3quirks.Start(t, b.s3, canaryAccess, canarySecret, s3quirks.RejectsConditions)
	for _, command := range []string{"init -b main", "add .", "-c user.name=a -c user.email=a@example.com commit -m first"} {
		output, err := exec.Command("git", append([]string{"-C", b.fleet}, strings.Fields(command)...)...).CombinedOutput()
		require.NoError(t, err, string(output))
	}
	agent := []string{"agent", "--repo", "file://" + b.fleet, "--state", "s3://backups/state", "--state-endpoint", b.s3, "--cache", t.TempDir(),
		"--age-identity", b.keys, "--trust-maintenance-network", b.network, "--time-scale", "10", "--listen", "none"}
	code, _, said := b.runUntil(nil, agent...)
	require.Equal(t, cli.ExitCannot, code)
	require.Contains(t, said, "or --single-agent")
	_, _, said = b.runUntil(func() bool { return b.accepted("cp-1", "ApplyConfiguration") > 0 }, append(agent, "--single-agent")...)
	require.Equal(t, 1, b.accepted("cp-1", "ApplyConfiguration"), said)
}
