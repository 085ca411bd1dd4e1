package statefile_test

import (
	"fmt"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/support/s3gateway"
	"ichor.maesh.dev/test/support/tier"
)

func openFolder(t *testing.T, dir string, agent bool) objectstore.Store {
	t.Helper()
	store, err := objectstore.OpenFolder(dir, objectstore.FolderOptions{Agent: agent})
	require.NoError(t, err)
	t.Cleanup(func() { _ = store.Close() })
	return store
}

// Keys of the S3 server, made to be found should they turn up anywhere.
const (
	canaryAccess = "CANARYACCESSKEY0001"
	canarySecret = "canary/secret+key=0002"
)

func startS3(t *testing.T, change ...func(*s3gateway.Options)) *s3gateway.Child {
	t.Helper()
	tier.Integration(t)
	opts := s3gateway.Options{Dir: t.TempDir(), Access: canaryAccess, Secret: canarySecret, Buckets: []string{"state"}}
	for _, f := range change {
		f(&opts)
	}
	child, err := s3gateway.StartChild(t.Context(), opts)
	require.NoError(t, err)
	t.Cleanup(child.Stop)
	return child
}

var prefixes atomic.Int64

// s3ConfigOf gives a prefix of one's own on a server.
func s3ConfigOf(server *s3gateway.Child) objectstore.S3Config {
	return objectstore.S3Config{
		Endpoint: server.Endpoint, Bucket: "state", Prefix: fmt.Sprintf("fleet/%d", prefixes.Add(1)),
		Credentials: &objectstore.S3Credentials{AccessKeyID: canaryAccess, SecretAccessKey: canarySecret},
		WriteGap:    time.Nanosecond,
	}
}

func openS3(t *testing.T, server *s3gateway.Child, change ...func(*objectstore.S3Config)) objectstore.Store {
	t.Helper()
	config := s3ConfigOf(server)
	for _, f := range change {
		f(&config)
	}
	store, err := objectstore.OpenS3(t.Context(), config)
	require.NoError(t, err)
	return store
}

func TestMain(m *testing.M) {
	s3gateway.RunIfChild()
	os.Exit(m.Run())
}
