package reconcile

import (
	"crypto/rand"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/internal/testing/fleettest"
	"ichor.maesh.dev/internal/testing/talossim/member"
	"ichor.maesh.dev/talos"
)

// snapshotBytes is the size of the data in etcd.
const snapshotBytes = 512 << 20

// BenchmarkWholeBackup backs up a simulated machine's etcd to a real bucket. Its peer writes the same
// stream to a file, as `talosctl etcd snapshot` does. They alternate, and the fastest run of each counts.
func BenchmarkWholeBackup(b *testing.B) {
	const rounds = 3
	l := newSimulatedLab(b, 1, 0)
	l.run(l.config("agent-1"), allReady)
	l.withBackups(b, "")
	fill(b, l.farm[0].Address(), snapshotBytes)
	target := talos.Target{Name: "cp-1", Endpoint: l.farm[0].Address(), ControlPlane: true}
	peers := []struct {
		name string
		run  func()
		took []time.Duration
	}{{name: "stream", run: streamToFile(b, l, target)}, {name: "ichor", run: backUpToBucket(b, l, target)}}
	for range rounds {
		for n, peer := range peers {
			began := time.Now()
			peer.run()
			peers[n].took = append(peer.took, time.Since(began))
		}
	}
	for _, peer := range peers {
		b.Run(peer.name, func(b *testing.B) {
			for b.Loop() {
			}
			b.ReportMetric(float64(slices.Min(peer.took)), "ns/op")
		})
	}
}

func backUpToBucket(b *testing.B, l *lab, target talos.Target) func() {
	node := TalosNodes(talos.NewClient(l.fleet.bundle, talos.ClientOptions{Scrubber: l.scrubber})).Member(target)
	owner := fleettest.Owner(l.fleet.bundle)
	spool, err := backup.OpenSpool(b.TempDir())
	require.NoError(b, err)
	d, at := l.destination(), time.Now()
	return func() {
		taken, err := backup.Take(b.Context(), []backup.Node{node}, spool, owner.Passphrase, clock.RealClock{})
		require.NoError(b, err)
		s := d.Describe(taken, "v1.13.6", "v1.36.2")
		at = at.Add(time.Second) // Names have a resolution of one second.
		s.Name = backup.ObjectName(at)
		require.NoError(b, d.Store(b.Context(), s, taken))
		require.NoError(b, taken.Close())
	}
}

func streamToFile(b *testing.B, l *lab, target talos.Target) func() {
	text, err := l.fleet.bundle.Talosconfig(talos.TalosconfigOptions{Cluster: "prod", Endpoints: []string{target.Endpoint}, Role: talos.RoleAdmin,
		Life: time.Hour, Now: time.Now()})
	require.NoError(b, err)
	config, err := clientconfig.FromBytes(text)
	require.NoError(b, err)
	c, err := client.New(b.Context(), client.WithConfig(config))
	require.NoError(b, err)
	b.Cleanup(func() { _ = c.Close() })
	return func() {
		stream, err := c.EtcdSnapshot(b.Context(), &machineapi.EtcdSnapshotRequest{})
		require.NoError(b, err)
		file, err := os.Create(filepath.Join(b.TempDir(), "snapshot"))
		require.NoError(b, err)
		size, err := io.Copy(file, stream)
		require.NoError(b, err)
		require.Greater(b, size, int64(snapshotBytes))
		require.NoError(b, file.Close())
		require.NoError(b, os.Remove(file.Name()))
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
