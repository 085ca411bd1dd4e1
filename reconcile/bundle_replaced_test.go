package reconcile

import (
	"bytes"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/storetest"
)

func TestAgent_StartsWithAReplacedBundle(t *testing.T) {
	b := newBench(t, "prod")
	agent, stop := start(b.config())
	b.agent = agent
	b.until("prod", applied(b.source.Tip()))
	stop()

	original := maps.Clone(b.files)
	bundle := fleettest.Bundle()
	b.write("clusters/prod/secrets.age", b.key.EncryptBundle(bundle))
	b.write("clusters/prod/cluster.yaml", fleettest.Cluster("prod", fleettest.ID(bundle), "10.0.0.10", 1))
	b.source.Push(b.files)
	b.run(nil)
	failed := b.until("prod", func(c ClusterReport) bool { return c.Ready.Reason != "" && c.Ready.Reason != "Starting" })
	require.Equal(t, "WrongBundle", failed.Ready.Reason, failed.Ready.Message)
	require.Contains(t, failed.Ready.Message, "restore the previous bundle and spec.id from the Git history")

	b.until("prod", applied(b.source.Push(original)))
}

func TestAgent_DoesNotApplyAnotherEncryptionSecret(t *testing.T) {
	for name, restarts := range map[string]bool{"while it runs": false, "behind an unreadable bundle": true} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t, "prod")
			bundle := fleettest.Bundle()
			b.write("clusters/prod/secrets.age", b.key.EncryptBundle(bundle))
			b.write("clusters/prod/cluster.yaml", fleettest.Cluster("prod", fleettest.ID(bundle), "10.0.0.10", 1))
			original := maps.Clone(b.files)
			good := b.source.Push(original)
			agent, stop := start(b.config())
			t.Cleanup(stop)
			b.agent = agent
			b.until("prod", applied(good))
			if restarts {
				stop()
			}

			plain, err := bundle.Marshal()
			require.NoError(t, err)
			other := fleettest.Bundle().SealingMaterial().EncryptionSecret
			b.write("clusters/prod/secrets.age", b.key.Encrypt(strings.Replace(string(plain), bundle.SealingMaterial().EncryptionSecret, other, 1)))
			b.source.Push(b.files)
			if restarts {
				b.write("clusters/prod/secrets.age", b.key.Encrypt("cluster: ["))
				b.source.Push(b.files)
				b.run(nil)
			}
			blocked := b.until("prod", reason("WrongBundle"))
			require.Equal(t, good, blocked.State.Revision.Applied)

			b.until("prod", applied(b.source.Push(original)))
		})
	}
}

func TestAgent_RecoversFromAMistypedBundleAtStart(t *testing.T) {
	bundle := fleettest.Bundle()
	own, other := bundle.SealingMaterial(), fleettest.Bundle().SealingMaterial()
	for name, c := range map[string]struct {
		right, typo, reason, advice string
	}{
		"the encryption secret": {own.EncryptionSecret, other.EncryptionSecret, "StateForged", "if a commit has changed the bundle, revert it"},
		"the cluster secret":    {own.ClusterSecret, other.ClusterSecret, "WrongBundle", "restore the previous bundle"},
		"on standby":            {own.EncryptionSecret, other.EncryptionSecret, "Standby", ""},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t, "prod")
			b.write("clusters/prod/secrets.age", b.key.EncryptBundle(bundle))
			b.write("clusters/prod/cluster.yaml", fleettest.Cluster("prod", fleettest.ID(bundle), "10.0.0.10", 1))
			original := maps.Clone(b.files)
			b.source.Push(original)
			_, err := New(b.config()).Once(t.Context())
			require.NoError(t, err)

			plain, err := bundle.Marshal()
			require.NoError(t, err)
			b.write("clusters/prod/secrets.age", b.key.Encrypt(strings.Replace(string(plain), c.right, c.typo, 1)))
			b.source.Push(b.files)
			lease := &heldLease{token: 2, lost: c.reason == "Standby"}
			b.run(func(config *Config) { config.Leases = []ShardLease{lease} })
			blocked := b.until("prod", reason(c.reason))

			revert := b.source.Push(original)
			lease.mu.Lock()
			lease.lost = false
			lease.mu.Unlock()
			b.agent.Poke()
			b.until("prod", applied(revert))
			require.Contains(t, blocked.Ready.Message, c.advice)
		})
	}
}

func TestAgent_RefusesAForgedStateAtStart(t *testing.T) {
	b := newBench(t, "prod")
	_, err := New(b.config()).Once(t.Context())
	require.NoError(t, err)
	store := b.store.Store.(*storetest.Memory)
	forged := bytes.ReplaceAll(store.Snapshot()["prod/state.json"], []byte("prod-cp"), []byte("prod-xx"))
	store.Tamper("prod/state.json", forged)

	b.run(nil)
	first := b.until("prod", reason("StateForged"))
	later := b.until("prod", func(c ClusterReport) bool { return c.Passes.Count > first.Passes.Count+1 })
	require.Equal(t, "StateForged", later.Ready.Reason)
	require.Equal(t, forged, store.Snapshot()["prod/state.json"])
}

// Earlier releases recorded a commit with a mistyped bundle as applied.
func TestAgent_DoesNotFallBackToAMistypedBundle(t *testing.T) {
	b := newBench(t, "prod")
	bundle := fleettest.Bundle()
	b.write("clusters/prod/secrets.age", b.key.EncryptBundle(bundle))
	b.write("clusters/prod/cluster.yaml", fleettest.Cluster("prod", fleettest.ID(bundle), "10.0.0.10", 1))
	original := maps.Clone(b.files)
	b.source.Push(original)
	_, err := New(b.config()).Once(t.Context())
	require.NoError(t, err)

	plain, err := bundle.Marshal()
	require.NoError(t, err)
	other := fleettest.Bundle().SealingMaterial().EncryptionSecret
	b.write("clusters/prod/secrets.age", b.key.Encrypt(strings.Replace(string(plain), bundle.SealingMaterial().EncryptionSecret, other, 1)))
	mistyped := b.source.Push(b.files)
	state, err := statefile.OpenCluster(b.store, statefile.Options{Name: "prod", Sealer: fleettest.Sealer(bundle), WriterID: "earlier"})
	require.NoError(t, err)
	_, err = state.TakeOver(t.Context())
	require.NoError(t, err)
	require.NoError(t, state.Swap(t.Context(), func(s *clusterstate.State) error {
		s.Revision.Applied = mistyped
		return nil
	}))

	// The correction has the right secrets but another CA, so the agent tries the applied commit's bundle.
	otherCA, err := bundle.GenerateNext(secretbundle.AuthorityTalos, time.Now())
	require.NoError(t, err)
	b.write("clusters/prod/secrets.age", b.key.EncryptBundle(otherCA))
	b.source.Push(b.files)
	b.run(nil)
	blocked := b.until("prod", func(c ClusterReport) bool { return c.Passes.Count > 1 })
	require.Equal(t, bundle.Fingerprint(), blocked.State.Cluster.BundleFingerprint)
	require.Equal(t, "WrongBundle", blocked.Ready.Reason)

	b.until("prod", applied(b.source.Push(original)))
}
