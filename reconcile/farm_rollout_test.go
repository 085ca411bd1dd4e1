package reconcile

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestALiveChangeReachesEveryMachine changes a setting in Git on machines that booted from their disks, as installed
// machines do: each is tried once and confirmed once, and keeps the change over a power cycle.
func TestALiveChangeReachesEveryMachine(t *testing.T) {
	t.Parallel()
	onBoth(t, 1, 1, func(t *testing.T, l *lab) {
		t.Cleanup(l.promisesKept)
		report := l.run(l.config("agent-1"), allReady)
		require.True(t, allReady(report), "%+v", report.Problems())
		file := l.fleet.files["clusters/prod/cluster.yaml"]
		l.fleet.write("clusters/prod/cluster.yaml", string(file.Data)+`  patches:
    all: [{file: sysctls.yaml}]
`)
		l.fleet.write("clusters/prod/sysctls.yaml", "machine: {sysctls: {vm.overcommit_memory: \"1\"}}\n")
		commit := l.source.Push(l.fleet.files)
		before := l.accepted("ApplyConfiguration")
		report = l.run(l.config("agent-2"), func(r Report) bool {
			return allReady(r) && r.Clusters[0].State.Revision.Applied == commit && r.Clusters[0].State.Rollout == nil
		})
		require.True(t, allReady(report), "%+v", report.Problems())
		for name, calls := range l.accepted("ApplyConfiguration") {
			require.Equal(t, 2, calls-before[name], "%s: one try and one confirmation", name)
		}
		for _, node := range l.farm {
			o := l.runs(node.Name())
			require.Equal(t, "1", o.Active.Machine().Sysctls()["vm.overcommit_memory"], node.Name())
			require.NotNil(t, o.Persistent, node.Name())
			require.Equal(t, "1", o.Persistent.Machine().Sysctls()["vm.overcommit_memory"], node.Name())
		}
		require.NotContains(t, strings.Join(report.Problems(), "; "), "ForeignConfig")
	})
}
