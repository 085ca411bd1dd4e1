package reconcile

import (
	"fmt"
	"regexp"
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

func TestAgent_LogsEachLeakOnce(t *testing.T) {
	const cluster, patch = "clusters/prod/cluster.yaml", "clusters/prod/patch.yaml"
	b := newBench(t, "prod")
	push := func(text string) string {
		b.write(patch, fmt.Sprintf("%s\n# %d\n", text, b.source.Len()))
		return b.source.Push(b.files)
	}
	tune := func(times int) {
		for range times {
			push("machine: {}")
		}
	}
	leak := func() string {
		const leaking = "machine: {registries: {config: {r.test: {auth: {username: a, password: made9up4value}}}}}"
		first := push(leaking)
		push(leaking)
		return first
	}
	b.write(cluster, b.read(cluster)+"  patches: {all: [{file: patch.yaml}]}\n")
	tune(1)
	_, err := New(b.config()).Once(t.Context())
	require.NoError(t, err)

	tune(3)
	old := leak()
	tune(clusterstate.MaxHistory)
	recent := leak()
	tune(3)
	refused := leak()
	b.run(nil)
	b.until("prod", func(c ClusterReport) bool { return c.State != nil && c.State.Revision.Refused != nil })
	tune(1)
	b.until("prod", applied(b.source.Tip()))

	var logged []string
	for _, match := range regexp.MustCompile(`a commit has a plaintext secret.* commit=(\w+) .*patch.yaml`).FindAllStringSubmatch(b.log.String(), -1) {
		logged = append(logged, match[1])
	}
	require.Equal(t, []string{old, recent, refused}, logged)
	require.NotContains(t, b.log.String(), "made9up4value")
}
