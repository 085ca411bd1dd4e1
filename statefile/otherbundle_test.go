package statefile_test

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/support/storetest"
)

func TestLoad_TellsAnotherBundleFromAForgery(t *testing.T) {
	bundle := func(id, secret string) func(*statefile.Options) {
		sealer, err := statefile.NewSealer(id, secret, "")
		require.NoError(t, err)
		return func(opts *statefile.Options) { opts.Sealer = sealer }
	}
	write := func(store objectstore.Store, id string) *statefile.Cluster {
		writer := open(t, store, "writer", bundle(id, "secret"))
		require.NoError(t, writer.Create(t.Context(), &clusterstate.State{Cluster: clusterstate.ClusterIdentity{Name: "prod", ID: schema.ClusterID(id)}}))
		return writer
	}
	requireForged := func(reader *statefile.Cluster, otherBundle bool) {
		t.Helper()
		_, err := reader.Load(t.Context())
		require.ErrorAs(t, err, new(*statefile.StateForgedError))
		require.Equal(t, otherBundle, errors.Is(err, statefile.ErrOtherBundle), err)
	}
	store, elsewhere := storetest.NewMemory(), storetest.NewMemory()
	writer := write(store, "old")
	requireForged(open(t, store, "reader", bundle("new", "secret")), true)
	requireForged(open(t, store, "reader", bundle("old", "guessed")), false)

	// The writer's bundle has authenticated this state before, so it cannot be the cause.
	write(elsewhere, "new")
	store.Tamper("prod/state.json", elsewhere.Snapshot()["prod/state.json"])
	requireForged(writer, false)
}
