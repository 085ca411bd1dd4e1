package objectstore_test

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/support/keptport"
	"ichor.maesh.dev/test/support/s3gateway"
	"ichor.maesh.dev/test/support/storetest"
	"ichor.maesh.dev/test/support/tier"
)

// startSeaweedFS starts a server on loopback with the bucket "state", and returns its URL.
func startSeaweedFS(t *testing.T, weed string) string {
	dir := t.TempDir()
	config := filepath.Join(dir, "s3.json")
	require.NoError(t, os.WriteFile(config, fmt.Appendf(nil,
		`{"identities":[{"name":"test","credentials":[{"accessKey":%q,"secretKey":%q}],"actions":["Admin"]}]}`, canaryAccess, canarySecret), 0o600))
	args := []string{"-logtostderr", "server", "-dir=" + dir, "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.volumeSizeLimitMB=64",
		"-volume.max=32", "-s3", "-s3.config=" + config, "-s3.port.iceberg=0", "-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock"}
	var address string // The last one is the S3 port.
	for _, service := range []string{"master", "volume", "filer", "s3"} {
		for _, flag := range []string{"port.grpc", "port"} {
			address = keptport.Reserve(t)
			args = append(args, fmt.Sprintf("-%s.%s=%s", service, flag, strings.TrimPrefix(address, "127.0.0.1:")))
		}
	}
	var output bytes.Buffer
	server := exec.CommandContext(t.Context(), weed, args...)
	server.Dir, server.Stderr = dir, &output
	require.NoError(t, server.Start())
	t.Cleanup(func() {
		if _ = server.Wait(); t.Failed() {
			t.Log(output.String())
		}
	})
	client, err := minio.New(address, &minio.Options{Creds: credentials.NewStaticV4(canaryAccess, canarySecret, ""), Region: s3gateway.Region, MaxRetries: 1})
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		_ = client.MakeBucket(t.Context(), "state", minio.MakeBucketOptions{})
		_, err := client.PutObject(t.Context(), "state", "ready", strings.NewReader("1"), 1, minio.PutObjectOptions{})
		return err == nil
	}, 2*time.Minute, 250*time.Millisecond)
	return "http://" + address
}

func TestSeaweedFS(t *testing.T) {
	tier.Integration(t)
	weed := os.Getenv("ICHOR_WEED")
	if weed == "" {
		t.Skip("run make test-seaweedfs")
	}
	server := &s3gateway.Child{Endpoint: startSeaweedFS(t, weed)}
	storetest.Suite(t, func(t *testing.T) objectstore.Store {
		// SeaweedFS queues rival writers of a key with a backoff of seconds.
		return openS3(t, server, func(c *objectstore.S3Config) { c.Timeout = 2 * time.Minute })
	})
	bucket := openBucket(t, server)
	_, err := objectstore.Probe(t.Context(), bucket)
	require.NoError(t, err)
	requireUploads(t, bucket)

	// SeaweedFS lists prod/ before prod-eu/, although "-" sorts before "/".
	t.Run("cluster names that share a prefix", func(t *testing.T) {
		store, want := openS3(t, server), []string{"prod", "prod-eu", "prod-eu-2", "test"}
		for _, name := range want {
			_, err := store.Put(t.Context(), name+"/state.json", []byte("1"), objectstore.If{})
			require.NoError(t, err)
		}
		for _, events := range []int{0, 1001} {
			for n := range events {
				_, err := store.Put(t.Context(), fmt.Sprintf("prod/audit/%d.json", n), []byte("1"), objectstore.If{})
				require.NoError(t, err)
			}
			names, err := statefile.Clusters(t.Context(), objectstore.OptionalConditions(store))
			require.NoError(t, err)
			require.Equal(t, want, names)
		}
	})
}
