package backup_test

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
)

func TestMoved_OnlyThisClustersIndexIsAccepted(t *testing.T) {
	bucket := bucketAt(t, startS3(t), "objects")
	store(t, backup.NewDestination(bucket, "old", prod.owner(t)), prod, at("2026-11-29 10:00:00"))

	var forged *statefile.StateForgedError
	_, err := backup.NewDestination(bucket, "new", cluster{"staging-id", "staging-secret"}.owner(t)).Contents(t.Context())
	require.ErrorAs(t, err, &forged)

	index, err := bucket.Get(t.Context(), "etcd-index.json", "")
	require.NoError(t, err)
	relabelled := bytes.Replace(index.Data, []byte(`"old/`), []byte(`"new/`), 1)
	_, err = bucket.Put(t.Context(), "etcd-index.json", relabelled, objectstore.If{})
	require.NoError(t, err)
	_, err = backup.NewDestination(bucket, "new", prod.owner(t)).Contents(t.Context())
	require.ErrorAs(t, err, &forged, "the MAC covers the key")
}

func TestMoved_OnlyAFinishedMarkerMoves(t *testing.T) {
	bucket := bucketAt(t, startS3(t), "objects")
	old := backup.NewDestination(bucket, "old", prod.owner(t)).Marker()
	moved := backup.NewDestination(bucket, "new", prod.owner(t))
	_, err := old.Read(t.Context())
	require.NoError(t, err)

	require.NoError(t, old.Swap(t.Context(), json.RawMessage(`{"phase":"joining"}`)))
	_, err = moved.Marker().Read(t.Context())
	require.ErrorContains(t, err, `copied from "old/" during a restore`)
	contents, err := moved.Contents(t.Context())
	require.NoError(t, err)
	require.True(t, contents.Marker)

	require.NoError(t, old.Swap(t.Context(), json.RawMessage(`{"phase":"done"}`)))
	contents, err = moved.Contents(t.Context())
	require.NoError(t, err)
	require.False(t, contents.Marker)
	require.True(t, contents.MarkerEnded)
}
