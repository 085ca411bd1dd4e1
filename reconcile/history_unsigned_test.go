package reconcile

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestHistory_RecordsAnUnsignedCommitAfterARefusedOneOnce(t *testing.T) {
	b := newSignedBench(t, "prod")
	first := b.signed(b.commit())
	b.start()
	b.until("prod", applied(first))
	awaitRow := func(commit string) {
		b.agent.Poke()
		b.until("prod", func(c ClusterReport) bool { return len(c.History) > 0 && c.History[len(c.History)-1].Hash == commit })
	}
	awaitRow(first)

	const file = "clusters/prod/cluster.yaml"
	b.write(file, strings.Replace(b.read(file), "count: 1", "count: 4", 1))
	invalid := b.signed(b.commit())
	awaitRow(invalid)
	b.write("README.md", "A fleet.")
	unsigned := b.branch.Push(b.commit())
	awaitRow(unsigned)

	rows := xslices.Map(b.morePasses("prod").History, func(e clusterstate.HistoryEntry) string { return e.Hash })
	require.Equal(t, []string{first, invalid, unsigned}, rows)
}
