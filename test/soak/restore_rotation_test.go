package soak

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/fleettest"
)

func TestRestore_GuardsAgainstEarlierCAs(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.signBackup()
		s.awaitOperation("op-1", clusterstate.OperationCompleted)
		keys := s.cluster.c.keys
		destination, snapshots := s.listed(s.cluster.c)
		cas := snapshots[0].CAs
		require.Equal(s.t, clusterstate.SnapshotCAs{Talos: keys.Bundle.CAs()["os"], Kubernetes: keys.Bundle.CAs()["kubernetes"], Etcd: keys.Bundle.CAs()["etcd"]}, cas)

		cas.Kubernetes = strings.Repeat("0", 64)
		data := model.NewSnapshot(map[string]string{"/registry/secrets/default/revoked": "x"}, 700)
		name, err := fleettest.StoreSnapshot(s.t.Context(), destination, keys.Owner, filepath.Join(s.t.TempDir(), "spool"), data, time.Now(), cas)
		require.NoError(s.t, err)
		time.Sleep(2 * time.Second)
		require.True(s.t, s.restore(s.cluster, 0, ""))
		op := s.awaitOperation("op-2", clusterstate.OperationPaused)
		require.Contains(s.t, display.Text(op.Failure), "nothing was changed: the snapshot "+name+" is from before a rotation of the Kubernetes CA,")
		require.False(s.t, op.Marked)
		s.locked(func() { require.Zero(s.t, s.w.calls["Reset"]) })

		_, body, _ := strings.Cut(op.Data, "  kind: etcd-restore\n")
		s.control(s.cluster, op, false, "")
		accepted, digest := s.signed(s.cluster.c, "  kind: etcd-restore\n"+body+"    acceptOlder: true\n", true, time.Hour)
		s.locked(func() { s.w.monitor.restores[digest] = s.w.monitor.restores[op.Digest] })
		s.push(accepted)
		s.awaitOperation(accepted, clusterstate.OperationCompleted)
		require.Equal(s.t, name, s.state().LastRestore.Snapshot)
	}, withBackups)
}
