package reconcile

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/fleettest"
)

func TestHistory_NamesTheMachinesOfABundleChange(t *testing.T) {
	b := newBench(t, "prod")
	b.machine("prod", 0, "w-1", "worker", true)
	bundle := fleettest.Bundle()
	b.write("clusters/prod/cluster.yaml", fleettest.Cluster("prod", fleettest.ID(bundle), "10.0.0.10", 1))
	plain, err := bundle.Marshal()
	require.NoError(t, err)
	commit := func(text string) []string {
		b.write("clusters/prod/secrets.age", b.key.Encrypt(text))
		b.source.Push(b.files)
		report, err := New(b.config()).Once(t.Context())
		require.NoError(t, err)
		history := report.Clusters[0].History
		require.Equal(t, b.source.Tip(), history[len(history)-1].Hash)
		return history[len(history)-1].Changes.Lines()
	}
	commit(string(plain))

	require.Equal(t, []string{"machines: none", "the secrets bundle is changed"}, commit(string(plain)), "it was only encrypted again")

	_, rest, _ := strings.Cut(string(plain), "bootstraptoken: ")
	token, _, _ := strings.Cut(rest, "\n")
	changed := strings.Replace(string(plain), token, "abcdef.0123456789abcdef", 1)
	require.Equal(t, []string{"machines: prod-cp, w-1", "the secrets bundle is changed"}, commit(changed))
}
