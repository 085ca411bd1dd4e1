package objectstore_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/support/s3quirks"
)

func TestEachRequestIsCountedByWhatItAsksAndOfWhichBucket(t *testing.T) {
	server := startS3(t)
	requests := &objectstore.Requests{}
	counted := func(use string) func(*objectstore.S3Config) {
		return func(c *objectstore.S3Config) { c.Requests, c.Use, c.Prefix = requests, use, use }
	}
	require.Empty(t, requests.Counts())
	state := openBucket(t, server, counted(objectstore.BucketOfState))
	etag, err := state.Put(t.Context(), "prod/state.json", []byte("{}"), objectstore.IfAbsent())
	require.NoError(t, err)
	_, err = state.Get(t.Context(), "prod/state.json", etag)
	require.ErrorIs(t, err, objectstore.ErrUnchanged)
	require.NoError(t, state.Delete(t.Context(), "prod/state.json"))

	backups := openBucket(t, server, counted(objectstore.BucketOfBackups))
	backups.SkipProbe()
	_, err = backups.Upload(t.Context(), "large", section(randomBytes(6<<20)), nil)
	require.NoError(t, err)
	body, _, err := backups.Download(t.Context(), "large")
	require.NoError(t, err)
	_, err = io.Copy(io.Discard, body)
	require.NoError(t, err)
	require.NoError(t, body.Close())
	require.NoError(t, backups.List(t.Context(), "", "", func(objectstore.ObjectInfo) error { return nil }))

	openBucket(t, server) // whom nobody counts
	require.Equal(t, []objectstore.RequestCount{
		{"backups", "CompleteMultipartUpload", 1}, {"backups", "CreateMultipartUpload", 1}, {"backups", "GetObject", 1}, {"backups", "HeadObject", 3},
		{"backups", "ListObjectsV2", 1}, {"backups", "UploadPart", 2},
		{"state", "DeleteObject", 1}, {"state", "GetObject", 1}, {"state", "PutObject", 1},
	}, requests.Counts())
	// The object appears only after Upload has checked for it.
	backups = openBucket(t, server, counted(objectstore.BucketOfBackups), withQuirk(t, func(r *http.Request) *s3quirks.Refusal {
		if r.Method == http.MethodHead {
			return &s3quirks.Refusal{Status: http.StatusNotFound}
		}
		return nil
	}))
	_, err = backups.Upload(t.Context(), "large", section(randomBytes(6<<20-1)), nil)
	require.ErrorIs(t, err, objectstore.ErrConflict)
	require.True(t, strings.HasPrefix(requests.Counts()[0].Operation, "Abort"), "what was sent in vain is given up")
}
