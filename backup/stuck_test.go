package backup_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/support/s3gateway"
	"ichor.maesh.dev/test/support/s3quirks"
)

// unprobed hides a bucket's probe, so that the index is written with conditions.
type unprobed struct{ backup.Objects }

func TestFinish_ListsSnapshotThatVersionedCephRefused(t *testing.T) {
	server := &s3gateway.Child{Endpoint: s3quirks.Start(t, startS3(t).Endpoint, access, secret, s3quirks.VersionedCeph)}
	for prefix, overtaken := range map[string]bool{"newest": false, "overtaken": true} {
		t.Run(prefix, func(t *testing.T) {
			old := backup.NewDestination(unprobed{bucketAt(t, server, prefix)}, prefix, prod.owner(t))
			first := store(t, old, prod, at("2026-11-29 10:00:00"))
			taken := take(t, prod, at("2026-11-29 11:00:00"))
			stuck := old.Describe(taken, "", "")
			require.ErrorIs(t, old.Store(t.Context(), stuck, taken), objectstore.ErrConflict)

			d := backup.NewDestination(bucketAt(t, server, prefix), prefix, prod.owner(t))
			want := []string{stuck.Name, first.Name}
			if overtaken { // "ichor restore --recover-cluster" stores a snapshot before the agent returns.
				want = append([]string{store(t, d, prod, at("2026-11-29 12:00:00")).Name}, want...)
			}
			stored, err := d.Finish(t.Context(), stuck)
			require.NoError(t, err)
			require.True(t, stored)

			contents, err := d.Contents(t.Context())
			require.NoError(t, err)
			require.Empty(t, contents.Unlisted)
			require.Len(t, contents.Snapshots, len(want))
			for n, s := range contents.Snapshots {
				require.Equal(t, want[n], s.Name)
				_, _, err := d.Verify(t.Context(), s.Name, s.SHA256)
				require.NoError(t, err)
			}
		})
	}
}
