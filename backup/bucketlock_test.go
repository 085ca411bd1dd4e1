package backup_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/support/s3quirks"
	"ichor.maesh.dev/test/support/tier"
)

func TestBucketLock_RemedyWorks(t *testing.T) {
	tier.Integration(t)
	server, ctx := startS3(t), t.Context()
	lockedAt := func(prefix string) *backup.Opened {
		d, err := backup.OpenDestination(ctx, objectstore.S3Config{
			Endpoint: s3quirks.Start(t, server.Endpoint, access, secret, s3quirks.BucketLock("/backups/"+prefix)), Bucket: "backups",
			Prefix: "r2", Credentials: &objectstore.S3Credentials{AccessKeyID: access, SecretAccessKey: secret}}, prod.owner(t))
		require.NoError(t, err)
		return d
	}
	_, err := lockedAt("").Probe(ctx)
	require.ErrorIs(t, err, objectstore.ErrLocked)
	require.ErrorContains(t, err, "HTTP 409 ObjectLockedByBucketPolicy")
	require.ErrorContains(t, err, "the prefix r2/etcd-2")

	d := lockedAt("r2/etcd-2")
	_, err = d.Probe(ctx)
	require.NoError(t, err)
	store(t, d.Destination, prod, at("2026-11-29 00:00:00"))
	store(t, d.Destination, prod, at("2026-11-29 01:00:00"))
	pruned, err := d.Prune(ctx, backup.Retention{Last: 1}, backup.Guard{}, nil)
	require.NoError(t, err)
	require.Len(t, pruned.Problems, 1)
	require.Contains(t, pruned.Problems[0], "the object is locked")
	contents, err := d.Contents(ctx)
	require.NoError(t, err)
	require.Len(t, contents.Snapshots, 2, "a locked snapshot stays usable")
}
