package ui

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/support/holdfixture"
)

// holding returns a cluster whose rollout is held, and whose branch is protected.
func holding(name string) status.ClusterStatus {
	heartbeat := holdfixture.Heartbeat(noon)
	heartbeat.Branch.Protected = true
	state := holdfixture.State(noon)
	state.Cluster.Name = name
	c := reconcile.ClusterReport{State: state, Lease: heartbeat.Lease, Heartbeat: &heartbeat}.Status(noon)
	c.Seal = "checked"
	return c
}

func TestPages_Hold(t *testing.T) {
	f := newFixture(holding("prod"))
	text := f.get(t, "/clusters/prod").text()
	for _, want := range []string{
		"Health Degraded", "StatefulSet shop/db : 2 of 4 pods ready", "db-2 on w-1: container db is in CrashLoopBackOff",
		"machine.sysctls.vm.max_map_count: 1024 (was 262144)", "Times out in 7m0s: the commit then fails",
	} {
		require.Contains(t, text, want)
	}
	for _, url := range []string{"/clusters/prod", "/clusters/prod/machines/w-1"} {
		text := f.get(t, url).text()
		for _, step := range []string{"git fetch origin", "git switch --no-track -c fix-7115703 origin/main", "git revert --no-edit -m 1 711570397f71", "workloads.accept", "git push -u origin HEAD"} {
			require.Equal(t, 1, strings.Count(text, step), "%s in %s", step, url)
		}
	}

	hold := &clusterstate.Hold{Cause: "shop/db is failing", StartedAt: noon, EndedAt: noon.Add(time.Minute), Accepted: true}
	f.history = []clusterstate.HistoryEntry{{Commit: holdfixture.Held, CommitOutcome: clusterstate.CommitOutcome{Result: clusterstate.ResultSuperseded}, Hold: hold}}
	require.Contains(t, f.get(t, "/clusters/prod/history").text(), "Held for 1m0s, until the loss was accepted: shop/db is failing Held")
}

func TestPages_SpellReasonsAsWords(t *testing.T) {
	f := newFixture(holding("prod"), failing("edge"), upgrading("staging"))
	f.data.Agent = &Agent{Leases: []Lease{{Held: true}}}
	ofKubernetes := strings.NewReplacer("StatefulSet", "", "CrashLoopBackOff", "", "PodDisruptionBudget", "")
	internal := regexp.MustCompile(`\b[A-Z][a-z]+[A-Z]\w+|(?i:inbox|shard|\blease|heartbeat)`)
	for _, url := range []string{"/", "/clusters/prod", "/clusters/prod/machines/w-1", "/clusters/edge", "/clusters/edge/backups", "/clusters/staging"} {
		require.Empty(t, internal.FindAllString(ofKubernetes.Replace(f.get(t, url).text()), -1), url)
	}
	require.Contains(t, f.get(t, "/clusters/staging").text(), "w-4 Upgrade pending")
	require.Equal(t, "etcd no space", inWords("EtcdNoSpace"))
	require.Equal(t, "Expiring CA", inWords("ExpiringCA"))
}

func TestPages_NameTheCommitThatChangedTheCluster(t *testing.T) {
	c := failing("edge")
	c.Sync.Failed = &holdfixture.Held
	f := newFixture(c)
	require.Contains(t, f.get(t, "/clusters/edge").text(), "Failed commit 711570397f71 Lower vm.max_map_count by Alice Newest commit")

	f.history = []clusterstate.HistoryEntry{{
		Commit: holdfixture.Held, CommitOutcome: clusterstate.CommitOutcome{Result: clusterstate.ResultSuperseded},
		StartedAt: noon.Add(-3 * time.Hour), LandedAt: noon.Add(-2 * time.Hour),
		Changes: &clusterstate.Changes{Machines: "w-1", Settings: []string{"machine.sysctls.vm.max_map_count: 1024"}},
	}}
	require.Contains(t, f.get(t, "/clusters/edge/history").text(), "machines: w-1 machine.sysctls.vm.max_map_count: 1024 Landed 711570397f71 Alice 3h00m ago 2h00m ago")
}

func TestPages_BlameNoSingleCommitOfABacklog(t *testing.T) {
	c := failing("edge")
	c.Revision.Refused = nil
	c.Sync.Result = clusterstate.ResultFailure
	c.Suspects = &statefile.Suspects{TooManySince: holdfixture.Held.Hash}
	require.Contains(t, newFixture(c).get(t, "/clusters/edge").text(), "Failed commit One of those since 711570397f71 Newest commit")
}
