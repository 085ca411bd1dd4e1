package objectstore_test

import (
	"bytes"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/support/s3quirks"
	"ichor.maesh.dev/test/support/storetest"
	"ichor.maesh.dev/test/support/tier"
)

func withQuirk(t *testing.T, quirk s3quirks.Quirk) func(*objectstore.S3Config) {
	return func(c *objectstore.S3Config) {
		c.Endpoint = s3quirks.Start(t, c.Endpoint, canaryAccess, canarySecret, quirk)
	}
}

// requireUploads checks that single and multipart uploads work and never replace an object.
func requireUploads(t *testing.T, bucket *objectstore.Bucket) {
	for key, size := range map[string]int{"small": 1000, "parts": 5<<20 + 7} {
		data := randomBytes(size)
		_, err := bucket.Upload(t.Context(), key, section(data), nil)
		require.NoError(t, err)
		_, err = bucket.Upload(t.Context(), key, section(data[1:]), nil)
		require.ErrorIs(t, err, objectstore.ErrConflict)
		require.True(t, bytes.Equal(data, fetch(t, bucket, key)))
	}
}

func TestS3_Providers(t *testing.T) {
	tier.Integration(t)
	server := startS3(t)
	for name, test := range map[string]struct {
		quirk s3quirks.Quirk
		probe error
	}{
		"Object Lock":         {s3quirks.RequiresMD5, nil},
		"bare ETags":          {s3quirks.RejectsQuotedETags, nil},
		"throttled":           {s3quirks.Throttles(), nil},
		"conditions ignored":  {s3quirks.IgnoresConditions, objectstore.ErrNoConditions},
		"conditions rejected": {s3quirks.RejectsConditions, objectstore.ErrNoConditions},
		"If-Match refused":    {s3quirks.RejectsIfMatch, objectstore.ErrNoConditions},
		"versioned Ceph":      {s3quirks.VersionedCeph, objectstore.ErrNoConditions},
	} {
		t.Run(name, func(t *testing.T) {
			bucket := openBucket(t, server, withQuirk(t, test.quirk))
			_, err := objectstore.Probe(t.Context(), bucket)
			require.ErrorIs(t, err, test.probe)
			requireUploads(t, bucket)
			require.ErrorIs(t, bucket.ProbeConditions(t.Context(), "probe.json"), test.probe)
			_, err = objectstore.Probe(t.Context(), objectstore.EmulateConditions(bucket))
			require.NoError(t, err)
		})
	}
	t.Run("a stale ETag is not retried", func(t *testing.T) {
		store := openS3(t, server, withQuirk(t, func(r *http.Request) *s3quirks.Refusal {
			if !strings.HasPrefix(r.Header.Get("If-Match"), `"`) {
				r.Header.Del("If-Match") // A server may ignore a malformed header.
			}
			return nil
		}))
		_, err := store.Put(t.Context(), "a", []byte("1"), objectstore.If{})
		require.NoError(t, err)
		_, err = store.Put(t.Context(), "a", []byte("2"), objectstore.IfMatch("stale"))
		require.ErrorIs(t, err, objectstore.ErrConflict)
	})
	t.Run("throttling that does not end", func(t *testing.T) {
		box := startMiddlebox(t, server)
		box.expect(func(string, int) spoiled { return refuse429 })
		_, err := openS3(t, server, through(box)).Put(t.Context(), "a", []byte("1"), objectstore.IfAbsent())
		require.ErrorIs(t, err, objectstore.ErrUnavailable)
		require.NotErrorIs(t, err, objectstore.ErrUnacknowledged)
		require.Equal(t, 4, box.count(http.MethodPut))
	})
	for want, refusal := range map[string]*s3quirks.Refusal{
		"archived":            {Status: 403, Code: "InvalidObjectState", Message: "wrong storage class for " + canaryAccess},
		"kms:GenerateDataKey": {Status: 403, Code: "AccessDenied", Message: "no kms:Decrypt for " + canaryAccess},
	} {
		t.Run(want, func(t *testing.T) {
			_, err := openS3(t, server, withQuirk(t, func(*http.Request) *s3quirks.Refusal { return refusal })).Get(t.Context(), "a", "")
			require.ErrorContains(t, err, want)
			require.ErrorContains(t, err, " for [redacted]")
			require.NotContains(t, err.Error(), "s3:GetObject")
		})
	}
}

func TestEmulateConditions_StoreSuite(t *testing.T) {
	storetest.Suite(t, func(*testing.T) objectstore.Store {
		return objectstore.EmulateConditions(s3quirks.Unconditional{Store: storetest.NewMemory()})
	})
}
