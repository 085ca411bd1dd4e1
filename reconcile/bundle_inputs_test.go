package reconcile

import (
	"log/slog"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/scrub"
	"ichor.maesh.dev/internal/sealed"
	"ichor.maesh.dev/internal/testing/fleettest"
	"ichor.maesh.dev/reconcile/internal/revisions"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

func TestOpenBundle_DecryptsAgainWhenAnInputChanges(t *testing.T) {
	key, bundle := fleettest.NewKey(), fleettest.Bundle()
	identities := key.Identities
	w := newWorker(New(Config{Log: slog.New(slog.DiscardHandler), Scrubber: scrub.New(),
		Identities: func() (*sealed.Identities, error) { return identities, nil },
		OpenState:  func(string, *talos.Bundle) (StateStore, error) { return nil, nil },
	}), "prod")
	tree := fstest.MapFS{}
	// commit writes a file, where "" deletes it, and opens the bundle of the result.
	commit := func(name, text string) error {
		t.Helper()
		if tree[name] = (&fstest.MapFile{Data: []byte(text)}); text == "" {
			delete(tree, name)
		}
		fleet, problems := schema.Load(tree, []string{"."})
		require.Empty(t, problems)
		f := revisions.NewContents(&gitsource.Revision{}, fleet, nil)
		err := w.openBundle(f)
		require.Equal(t, err == nil, w.opened == f)
		return err
	}
	cluster, encrypted := fleettest.Cluster("prod", fleettest.ID(bundle), "10.0.0.1", 1), key.EncryptBundle(bundle)
	require.Error(t, commit("cluster.yaml", cluster))
	require.NoError(t, commit("secrets.age", encrypted))

	// Without its keys, the same Identities value can succeed only if nothing is decrypted.
	*identities = sealed.Identities{}
	require.NoError(t, commit("README.md", "unrelated"))
	identities = fleettest.NewKey().Identities
	require.ErrorIs(t, commit("README.md", "other identities"), sealed.ErrOtherRecipients)
	identities, err := sealed.ParseIdentities("identity", []byte(key.String()))
	require.NoError(t, err)
	require.NoError(t, commit("README.md", "the first key again"))

	require.ErrorContains(t, commit("cluster.yaml", fleettest.Cluster("prod", "1f3a9c0d2b4e6f78", "10.0.0.1", 1)), "spec.id is")
	require.NoError(t, commit("cluster.yaml", cluster))

	require.Error(t, commit("secrets.age", key.Encrypt("not a bundle")))
	require.Error(t, commit("secrets.age", ""))
	require.NoError(t, commit("secrets.age", encrypted))

	next, err := bundle.GenerateNext(talos.AuthorityTalos, time.Now())
	require.NoError(t, err)
	require.NoError(t, commit("secrets.next.age", key.EncryptBundle(next)))
	require.Equal(t, talos.AuthorityTalos, w.declared.Rotation().Authority)
	require.NoError(t, commit("secrets.next.age", "damaged"))
	require.Error(t, w.nextErr)
	require.NoError(t, commit("secrets.next.age", ""))
	require.NoError(t, w.nextErr)
	require.Zero(t, w.declared.Rotation())
}
