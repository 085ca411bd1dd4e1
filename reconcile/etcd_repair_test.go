package reconcile

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"ichor.maesh.dev/internal/testing/fleettest"
	"ichor.maesh.dev/statefile"
)

// TestEtcdRepairs_OnRealEtcd fills etcd and removes a member, then repairs both with operations.
func TestEtcdRepairs_OnRealEtcd(t *testing.T) {
	t.Parallel()
	l := newSimulatedLab(t, 3, 0)
	const file = "clusters/prod/cluster.yaml"
	text, _, _ := strings.Cut(string(l.fleet.files[file].Data), "  patches:")
	l.fleet.write(file, text+"  patches: {controlPlane: [{inline: {cluster: {etcd: {extraArgs: {quota-backend-bytes: '16000000'}}}}}]}\n")
	l.run(l.config("bring-up"), everywhere(l.source.Push(l.fleet.files)))
	node := func(machine, action string) string { return fleettest.NodeAction(machine, l.uuid(machine), action) }
	reports := func(writer, message string) {
		l.run(l.config(writer), func(r Report) bool {
			return len(r.Clusters) == 1 && strings.Contains(strings.Join(r.Problems(), "\n"), message)
		})
	}

	removed := l.memberOf("cp-1", "cp-3").ID
	l.call("cp-1", func(ctx context.Context, s Session) error {
		if members, err := s.Members(ctx); err != nil || len(members) == 2 {
			return err
		}
		return s.RemoveMember(ctx, removed)
	})
	reports("removed", "one more failure loses quorum; to wipe")
	l.does("rejoin", node("cp-3", "etcd-rejoin")+"    confirm: cp-3\n", statefile.OperationCompleted)
	l.oneEtcdOf("cp-1", "cp-2", "cp-3")
	require.Equal(t, map[string]int{"cp-3": 1}, nonZero(l.accepted("Reset")))

	client, err := clientv3.New(clientv3.Config{Endpoints: []string{"http://" + l.farm.Node("cp-1").Address() + ":2379"}, Logger: zap.NewNop()})
	require.NoError(t, err)
	defer client.Close()
	l.await(func() bool {
		for range 10 {
			if _, err := client.Put(t.Context(), "/filler", strings.Repeat("x", 200_000)); err != nil {
				return strings.Contains(err.Error(), "database space exceeded")
			}
		}
		return false
	}, "the NOSPACE alarm")
	reports("full", "etcd has a NOSPACE alarm")
	l.await(func() bool {
		deleted, err := client.Delete(t.Context(), "/filler")
		if err == nil {
			_, err = client.Compact(t.Context(), deleted.Header.Revision, clientv3.WithCompactPhysical())
		}
		return err == nil || strings.Contains(err.Error(), "has been compacted")
	}, "the compaction")
	for n, name := range l.controlPlanes() {
		l.does(fmt.Sprint("defrag-", n), node(name, "etcd-defrag"), statefile.OperationCompleted)
	}
	reports("defragmented", "run 'ichor etcd disarm ")
	l.does("disarm", node("cp-2", "etcd-disarm"), statefile.OperationCompleted)
	require.Equal(t, map[string]int{"cp-2": 1}, nonZero(l.accepted("EtcdAlarmDisarm")))
	l.await(func() bool { _, err := client.Put(t.Context(), "/filler", "x"); return err == nil }, "a write")
}

func nonZero(counts map[string]int) map[string]int {
	maps.DeleteFunc(counts, func(_ string, n int) bool { return n == 0 })
	return counts
}
