package web

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	testclock "k8s.io/utils/clock/testing"

	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
)

// An agent on standby has no history of its own.
func TestStoredHistory(t *testing.T) {
	store, err := objectstore.OpenFolder(t.TempDir(), objectstore.FolderOptions{})
	require.NoError(t, err)
	defer store.Close()
	sealer, err := statefile.NewSealer("cluster id", "an encryption secret of the bundle", "")
	require.NoError(t, err)
	clock := testclock.NewFakeClock(noon)
	writer, err := statefile.OpenCluster(store, statefile.Options{Name: "prod", Sealer: sealer, WriterID: "agent", Clock: clock})
	require.NoError(t, err)
	require.NoError(t, writer.Create(t.Context(), &clusterstate.State{SchemaVersion: clusterstate.SchemaVersion, Cluster: clusterstate.ClusterIdentity{Name: "prod"}}))
	s := newStored(store, clock, nil)
	s.limit = time.Hour
	read := func() []clusterstate.HistoryEntry {
		entries, err := s.history(t.Context(), "prod")
		require.NoError(t, err)
		return entries
	}
	require.Empty(t, read())
	written := []clusterstate.HistoryEntry{{Commit: clusterstate.Commit{Hash: "ab", Subject: "More workers"}}}
	require.NoError(t, writer.StoreJournal(t.Context(), clusterstate.Journal{Entries: written}))
	require.Empty(t, read(), "the store is read at most once in storedAge")
	clock.Step(storedAge)
	require.Equal(t, written, read())
}
