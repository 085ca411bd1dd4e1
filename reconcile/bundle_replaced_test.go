package reconcile

import (
	"maps"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/fleettest"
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
