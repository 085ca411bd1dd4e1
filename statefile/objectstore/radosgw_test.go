package objectstore_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/support/radosgw"
	"ichor.maesh.dev/test/support/s3gateway"
	"ichor.maesh.dev/test/support/storetest"
)

func TestRadosGW(t *testing.T) {
	gateway := radosgw.Start(t, canaryAccess, canarySecret)
	gateway.MakeBucket(t, "state")
	server := &s3gateway.Child{Endpoint: gateway.Endpoint}

	t.Run("unversioned", func(t *testing.T) {
		bucket := openBucket(t, server)
		_, err := objectstore.Probe(t.Context(), bucket)
		require.NoError(t, err)
		requireUploads(t, bucket)
		storetest.Suite(t, func(t *testing.T) objectstore.Store { return openS3(t, server) })
	})

	gateway.EnableVersioning(t, "state")
	t.Run("versioned", func(t *testing.T) {
		// s3quirks.VersionedCeph imitates these two responses.
		store := openS3(t, server)
		_, err := store.Put(t.Context(), "a", []byte("1"), objectstore.If{})
		require.NoError(t, err)
		etag, err := store.Put(t.Context(), "a", []byte("2"), objectstore.IfAbsent())
		require.NoError(t, err, "If-None-Match is ignored")
		_, err = store.Put(t.Context(), "a", []byte("3"), objectstore.IfMatch(etag))
		require.ErrorIs(t, err, objectstore.ErrConflict, "If-Match is refused")

		_, err = objectstore.Probe(t.Context(), store)
		require.ErrorIs(t, err, objectstore.ErrNoConditions)
		requireUploads(t, openBucket(t, server))
		storetest.Suite(t, func(t *testing.T) objectstore.Store { return objectstore.OptionalConditions(openS3(t, server)) })
	})
}
