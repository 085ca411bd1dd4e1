package keeper_test

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/keyspace"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/support/statetest"
)

func TestKeeper_MinimalBackupDrillsAndKeepsWeeks(t *testing.T) {
	h, data := newHost(t)
	drills := 0
	h.drill = func(context.Context, io.Reader, int64, *backup.Spool) (keyspace.Counts, error) {
		drills++
		return keyspace.Counts{}, nil
	}
	k := h.keep(t, "prod", streaming{data})
	k.keeper.Once(t.Context(), k.want)
	first := k.memory().Snapshots[0].Name
	// The first one is the last of its week, and leaves the newest 24 after six of these days.
	h.clock.Step(18 * time.Hour)
	for range 32 {
		h.clock.Step(6 * time.Hour)
		k.keeper.Once(t.Context(), k.want)
		require.True(t, readout.Of(k.memory().Ready).Status, statetest.Message(k.memory().Ready))
	}
	snapshots := k.memory().Snapshots
	require.Equal(t, first, snapshots[len(snapshots)-1].Name)
	require.Less(t, len(snapshots), 33, "it prunes")
	require.Equal(t, 9, drills, "one at once, and one for each day")
}

func drillWithoutSpace(context.Context, io.Reader, int64, *backup.Spool) (keyspace.Counts, error) {
	return keyspace.Counts{}, errors.New("the spool is too small")
}

func TestKeeper_SnapshotsContinueWithoutDrillOrCopy(t *testing.T) {
	h, data := newHost(t)
	h.drill = drillWithoutSpace
	k := h.keep(t, "prod", streaming{data})
	for hour := range 3 {
		k.keeper.Once(t.Context(), k.want)
		require.Len(t, k.memory().Snapshots, hour+1)
		require.True(t, readout.Of(k.memory().Ready).Status, statetest.Message(k.memory().Ready))
		require.Contains(t, statetest.Message(k.memory().Ready), "the last drill could not run: the spool is too small")
		h.clock.Step(time.Hour)
	}
	exists, err := h.destination(t, k).HasFiles(t.Context())
	require.NoError(t, err)
	require.False(t, exists, "there is no recipients.txt")
}

func TestCopy_ReportsRemovedRecipients(t *testing.T) {
	f := newCopyFixture(t)
	require.True(t, f.apply("a", "first").Status)
	f.kept.want.Fleet = fleetOf("prod")
	require.Equal(t, "FilesNotCopied", f.run().Reason)
}

func TestCopy_SuspendedBackupRecordsNoFirstCopy(t *testing.T) {
	f := newCopyFixture(t)
	f.kept.want.Backups[0].Spec.Suspend = true
	require.Equal(t, "Suspended", f.apply("a", "first").Reason)
	require.Zero(t, f.writes)
}
