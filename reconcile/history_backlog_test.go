package reconcile

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
)

func TestHistory_AfterALongBacklog(t *testing.T) {
	const cluster, patch = "clusters/prod/cluster.yaml", "clusters/prod/patch.yaml"
	b := newBench(t, "prod")
	push := func(text string) string {
		b.write(patch, text)
		b.source.Push(b.files)
		return b.source.Tip()
	}
	tune := func(value int) string {
		return push(fmt.Sprintf("machine: {sysctls: {vm.max_map_count: '%d'}}\n", value))
	}
	once := func() ClusterReport {
		report, err := New(b.config()).Once(t.Context())
		require.NoError(t, err)
		return report.Clusters[0]
	}
	b.write(cluster, b.read(cluster)+"  patches: {all: [{file: patch.yaml}]}\n")
	tune(0)
	once()

	var commits []string
	for n := range clusterstate.MaxHistory {
		commits = append(commits, tune(1+n))
	}
	refused := push("machine: {noSuchField: 1}\n")
	commits = append(commits, refused)
	for n := range 10 {
		commits = append(commits, tune(1000+n))
	}
	report := once()

	require.Equal(t, b.source.Tip(), report.State.Revision.Applied)
	require.Len(t, report.History, clusterstate.MaxHistory)
	status := report.Status(report.State.Latest)
	status.History = report.History
	var checked []string
	for n, e := range report.History {
		require.Equal(t, commits[len(commits)-clusterstate.MaxHistory+n], e.Hash, "the history has a gap")
		if !e.WasPassedOver() {
			checked = append(checked, e.Hash)
			continue
		}
		require.Equal(t, "superseded", e.Verdict())
		require.Empty(t, e.Files, "a mistake in it must excuse no later one")
		require.Equal(t, e.CommitOutcome, status.OutcomeOf(e.Hash))
	}
	correction := commits[clusterstate.MaxHistory+1]
	require.Equal(t, []string{commits[clusterstate.MaxHistory-1], refused, correction, b.source.Tip()}, checked)
	require.Equal(t, "RevisionRefused", status.OutcomeOf(refused).Reason)
	settings := report.History[clusterstate.MaxHistory-1].Changes.Settings
	require.Len(t, settings, 2)
	require.Contains(t, settings[0], "the other commits since "+correction[:12])
	require.Contains(t, settings[1], "1009")
}
