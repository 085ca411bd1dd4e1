package reconcile

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

func TestDescribeRestore_EarlierCAs(t *testing.T) {
	s := restorable()
	op := &schema.TalosOperation{Spec: s.Spec}
	op.Spec.Kind, op.Spec.ClusterRef.Name = schema.OperationEtcdRestore, "prod"
	known := RestoreKnown{Snapshot: &backup.Snapshot{Name: "listed", CAs: statefile.SnapshotCAs{Talos: "a"}}}
	const rotation = "before a rotation of the Talos CA"
	blockers := func(state *statefile.State) string {
		return strings.Join(DescribeRestore(s.In.Cluster, state, op, known).Blockers, "\n")
	}

	known.Authorities = statefile.Authorities{"os": {SHA256: "b"}}
	require.Contains(t, blockers(nil), rotation)
	s.Next.Authorities = statefile.Authorities{"os": {SHA256: "a"}}
	require.NotContains(t, blockers(s.Next), rotation, "the state has the CAs in use")

	op.Spec.EtcdRestore.AcceptOlder = true
	require.NotContains(t, blockers(nil), rotation)
	require.Contains(t, strings.Join(DescribeRestore(s.In.Cluster, nil, op, known).Warnings, "\n"), rotation)
}
