package reconcile

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/netip"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/internal/testing/cputime"
	"ichor.maesh.dev/internal/testing/fleettest"
	"ichor.maesh.dev/internal/testing/s3gateway"
	"ichor.maesh.dev/internal/testing/talossim/member"
	"ichor.maesh.dev/internal/testing/tier"
	"ichor.maesh.dev/talos"
)

// snapshotBytes is the size of the data in etcd.
const snapshotBytes = 512 << 20

// BenchmarkWholeBackup backs up a simulated machine's etcd to a real bucket. The peer "stream" only writes
// the snapshot to a file, as `talosctl etcd snapshot` does; "script" then encrypts and uploads that file.
// They alternate, and the fastest run of each counts. CPU times include the simulator but no other process.
func BenchmarkWholeBackup(b *testing.B) {
	const rounds = 3
	l := newSimulatedLab(b, 1, 0)
	l.run(l.config("agent-1"), allReady)
	l.withBackups(b, "")
	fill(b, l.farm[0].Address(), snapshotBytes)
	target := talos.Target{Name: "cp-1", Endpoint: l.farm[0].Address(), ControlPlane: true}
	file, stream, finish := filepath.Join(b.TempDir(), "snapshot"), streamToFile(b, l, target), encryptAndUpload(b)
	backUp := backUpToBucket(b, l, target)
	took, used := map[string][]time.Duration{}, map[string][]time.Duration{}
	start := func() (record func(name string)) {
		began, before := time.Now(), cputime.Used(b)
		return func(name string) {
			took[name], used[name] = append(took[name], time.Since(began)), append(used[name], cputime.Used(b)-before)
		}
	}
	for range rounds {
		record := start()
		stream(file)
		record("stream")
		finish(file)
		record("script")
		require.NoError(b, errors.Join(os.Remove(file), os.Remove(file+".age")))
		backUp(start())
	}
	for _, name := range slices.Sorted(maps.Keys(took)) {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
			}
			b.ReportMetric(float64(slices.Min(took[name])), "ns/op")
			b.ReportMetric(float64(slices.Min(used[name]).Milliseconds()), cputime.Unit)
		})
	}
}

// encryptAndUpload runs the age command, and uploads the result with the defaults of MinIO's client.
func encryptAndUpload(b *testing.B) func(file string) {
	tier.Need(b, "age")
	identity, err := age.GenerateX25519Identity()
	require.NoError(b, err)
	endpoint, err := url.Parse(new(vault).startServer(b))
	require.NoError(b, err)
	s3, err := minio.New(endpoint.Host, &minio.Options{Creds: credentials.NewStaticV4(backupAccess, backupSecret, ""), Region: s3gateway.Region})
	require.NoError(b, err)
	return func(file string) {
		out, err := exec.CommandContext(b.Context(), "age", "-r", identity.Recipient().String(), "-o", file+".age", file).CombinedOutput()
		require.NoError(b, err, "%s", out)
		_, err = s3.FPutObject(b.Context(), "backups", rand.Text(), file+".age", minio.PutObjectOptions{})
		require.NoError(b, err)
	}
}

func backUpToBucket(b *testing.B, l *lab, target talos.Target) func(record func(name string)) {
	node := TalosNodes(talos.NewClient(l.fleet.bundle, talos.ClientOptions{Scrubber: l.scrubber})).Member(target)
	owner := fleettest.Owner(l.fleet.bundle)
	spool, err := backup.OpenSpool(b.TempDir())
	require.NoError(b, err)
	d, at := l.destination(), time.Now()
	return func(record func(name string)) {
		taken, err := backup.Take(b.Context(), []backup.Node{node}, spool, owner.Passphrase, clock.RealClock{})
		require.NoError(b, err)
		record("ichor before the upload")
		s := d.Describe(taken, "v1.13.6", "v1.36.2")
		at = at.Add(time.Second) // Names have a resolution of one second.
		s.Name = backup.ObjectName(at)
		require.NoError(b, d.Store(b.Context(), s, taken))
		require.NoError(b, taken.Close())
		record("ichor")
	}
}

func streamToFile(b *testing.B, l *lab, target talos.Target) func(name string) {
	text, err := l.fleet.bundle.Talosconfig(talos.TalosconfigOptions{Cluster: "prod", Endpoints: []string{target.Endpoint}, Role: talos.RoleAdmin,
		Life: time.Hour, Now: time.Now()})
	require.NoError(b, err)
	config, err := clientconfig.FromBytes(text)
	require.NoError(b, err)
	c, err := client.New(b.Context(), client.WithConfig(config))
	require.NoError(b, err)
	b.Cleanup(func() { _ = c.Close() })
	return func(name string) {
		stream, err := c.EtcdSnapshot(b.Context(), &machineapi.EtcdSnapshotRequest{})
		require.NoError(b, err)
		file, err := os.Create(name)
		require.NoError(b, err)
		size, err := io.Copy(file, stream)
		require.NoError(b, err)
		require.Greater(b, size, int64(snapshotBytes))
		require.NoError(b, file.Close())
	}
}

// fill puts values that nothing can make shorter into an etcd.
func fill(b testing.TB, address string, size int) {
	b.Helper()
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{member.ClientURL(netip.MustParseAddr(address))}, Logger: zap.NewNop()})
	require.NoError(b, err)
	defer func() { _ = c.Close() }()
	value := make([]byte, 256<<10)
	for n := range size / len(value) {
		_, _ = rand.Read(value)
		_, err := c.Put(b.Context(), fmt.Sprintf("/registry/configmaps/default/filler-%d", n), string(value))
		require.NoError(b, err)
	}
}
