package reconcile

import (
	"maps"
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
