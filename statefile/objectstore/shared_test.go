package objectstore_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clocktesting "k8s.io/utils/clock/testing"

	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
)

var noon = time.Date(2026, 11, 29, 12, 0, 0, 0, time.UTC)

func testSealer(t *testing.T) *statefile.Sealer {
	t.Helper()
	sealer, err := statefile.NewSealer("cluster-id", "secretbox-secret", "")
	require.NoError(t, err)
	return sealer
}

// open makes a handle on the state of prod, as a process of its own would.
func open(t *testing.T, store objectstore.Store, writer string, change ...func(*statefile.Options)) *statefile.Cluster {
	t.Helper()
	opts := statefile.Options{Name: "prod", Sealer: testSealer(t), WriterID: writer, Clock: clocktesting.NewFakePassiveClock(noon)}
	for _, f := range change {
		f(&opts)
	}
	cluster, err := statefile.OpenCluster(store, opts)
	require.NoError(t, err)
	return cluster
}

func create(t *testing.T, store objectstore.Store, writer string, change ...func(*statefile.Options)) *statefile.Cluster {
	t.Helper()
	cluster := open(t, store, writer, change...)
	require.NoError(t, cluster.Create(t.Context(), &clusterstate.State{
		Cluster: clusterstate.ClusterIdentity{Name: "prod", ID: "1f3a9c0d2b4e6f78"}, Origin: clusterstate.OriginNew,
	}))
	return cluster
}

func load(t *testing.T, cluster *statefile.Cluster) *clusterstate.State {
	t.Helper()
	state, err := cluster.Load(t.Context())
	require.NoError(t, err)
	return state
}
