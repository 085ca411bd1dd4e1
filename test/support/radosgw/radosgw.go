// Package radosgw runs Ceph's S3 gateway on loopback, with one monitor and one in-memory OSD.
package radosgw

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/keptport"
)

// configText takes the cluster's ID, its directory, and the addresses of the monitor and the gateway.
const configText = `[global]
fsid = %[1]s
mon host = v2:%[3]s
public addr = 127.0.0.1
cluster addr = 127.0.0.1
auth cluster required = none
auth service required = none
auth client required = none
ms mon client mode = crc
run dir = %[2]s
crash dir = %[2]s
keyring = %[2]s/keyring
admin socket = ""
log file = ""
mon cluster log file = ""
mon data = %[2]s/mon
mon data avail crit = 0
osd data = %[2]s/osd
osd objectstore = memstore
osd pool default size = 1
osd pool default pg num = 1
osd pool default pgp num = 1
osd crush chooseleaf type = 0
rgw data = %[2]s
rgw frontends = beast endpoint=%[4]s

[mon]
public addr = v2:%[3]s
`

// Server is a gateway that stops when its test ends.
type Server struct {
	// Endpoint is the gateway's URL.
	Endpoint string

	config string
	client *minio.Client
}

// Start returns a gateway with one user. It skips the test unless ICHOR_RADOSGW is set.
func Start(t *testing.T, access, secret string) *Server {
	t.Helper()
	if os.Getenv("ICHOR_RADOSGW") == "" {
		t.Skip("run make test-radosgw")
	}
	dir, id := t.TempDir(), uuid.NewString()
	monitor, gateway := keptport.Reserve(t), keptport.Reserve(t)
	s := &Server{Endpoint: "http://" + gateway, config: filepath.Join(dir, "ceph.conf")}
	require.NoError(t, os.WriteFile(s.config, fmt.Appendf(nil, configText, id, dir, monitor, gateway), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "keyring"), nil, 0o600))
	require.NoError(t, os.Mkdir(filepath.Join(dir, "osd"), 0o700))

	monmap := filepath.Join(dir, "monmap")
	s.run(t, "monmaptool", "--create", "--fsid", id, "--addv", "a", "[v2:"+monitor+"]", monmap)
	s.run(t, "ceph-mon", "--mkfs", "-i", "a", "--monmap", monmap)
	s.start(t, "ceph-mon", "-i", "a")

	osd := uuid.NewString()
	s.run(t, "ceph", "--connect-timeout", "120", "osd", "new", osd)
	s.run(t, "ceph-osd", "--mkfs", "-i", "0", "--osd-uuid", osd)
	s.start(t, "ceph-osd", "-i", "0")

	s.run(t, "radosgw-admin", "user", "create", "--uid", "test", "--display-name", "test", "--access-key", access, "--secret", secret)
	s.start(t, "radosgw")

	var err error
	s.client, err = minio.New(gateway, &minio.Options{Creds: credentials.NewStaticV4(access, secret, ""), Region: "us-east-1", MaxRetries: 1})
	require.NoError(t, err)
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		_, err := s.client.ListBuckets(t.Context())
		assert.NoError(c, err)
	}, 3*time.Minute, 250*time.Millisecond, "the gateway did not start")
	return s
}

// MakeBucket creates a bucket without versioning.
func (s *Server) MakeBucket(t *testing.T, name string) {
	t.Helper()
	require.NoError(t, s.client.MakeBucket(t.Context(), name, minio.MakeBucketOptions{}))
}

// EnableVersioning turns on a bucket's versioning.
func (s *Server) EnableVersioning(t *testing.T, bucket string) {
	t.Helper()
	require.NoError(t, s.client.EnableVersioning(t.Context(), bucket))
}

func (s *Server) command(t *testing.T, program string, args ...string) *exec.Cmd {
	return exec.CommandContext(t.Context(), program, append([]string{"-c", s.config}, args...)...)
}

func (s *Server) run(t *testing.T, program string, args ...string) {
	t.Helper()
	output, err := s.command(t, program, args...).CombinedOutput()
	require.NoError(t, err, "%s: %s", program, output)
}

// start runs a daemon in the foreground until the test ends.
func (s *Server) start(t *testing.T, program string, args ...string) {
	t.Helper()
	var output bytes.Buffer
	daemon := s.command(t, program, append(args, "-f")...)
	daemon.Stdout = &output
	daemon.Stderr = &output
	require.NoError(t, daemon.Start())
	t.Cleanup(func() {
		_ = daemon.Wait() // It is killed.
		if t.Failed() {
			t.Logf("%s: %s", program, &output)
		}
	})
}
