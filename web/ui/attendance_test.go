package ui

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/report/status"
)

func TestOperation_Interrupted(t *testing.T) {
	c := upgrading("prod")
	c.Freshness = &status.Freshness{ConfirmedAt: ago(time.Hour), AgeSeconds: 3600, ByApply: true, Agentless: true, Observed: true}
	c.Machines[4].Cordoned = true
	f := newFixture(c)
	page := f.get(t, "/clusters/prod/operations/backup-2")
	require.Contains(t, page.text(), "The operation was interrupted Nothing is running it. To continue, run 'ichor apply'.")
	require.NotContains(t, page.text(), "12s")
	require.NotContains(t, page.values("class"), "busy")
	overview := f.get(t, "/clusters/prod").text()
	require.Contains(t, overview, "4 of 7 machines Nothing is running it")
	require.Contains(t, overview, "w-2 Cordoned")
}

func TestCluster_RunHasNotReportedYet(t *testing.T) {
	c := stale("prod")
	c.Freshness.ByApply, c.Freshness.Running = true, true
	page := newFixture(c).get(t, "/clusters/prod").text()
	require.Contains(t, page, "A run is starting")
	require.NotContains(t, page, "Operations wait until an agent is running")
}

func TestBackups_PromiseNoSnapshotThatNothingTakes(t *testing.T) {
	observed := func(f status.Freshness) status.ClusterStatus {
		c := healthy("prod", 1)
		f.Observed = true
		c.Freshness = &f
		return c
	}
	for want, c := range map[string]status.ClusterStatus{
		"Only during a run":                 observed(status.Freshness{ByApply: true, Agentless: true}),
		"None until an agent is running":    observed(status.Freshness{AgentStopped: true}),
		"None until an agent is running Re": stale("prod"),
		"None until the restore has ended":  restoring("prod"),
	} {
		require.Contains(t, newFixture(c).get(t, "/clusters/prod/backups").text(), "Next snapshot "+want)
	}
}

func TestSteps_PausedDrainIsNoSuccess(t *testing.T) {
	op := finished("upgrade-1", "node", "upgrade", "w-1", time.Hour, "prepare", "drain", "prepare", "drain")
	op.Phase, op.Pause = "Cancelled", 2
	var tones []string
	for _, row := range stepRows(op, false, noon) {
		tones = append(tones, row.Tone.String())
	}
	require.Equal(t, []string{"ok", "warn", "ok", "idle"}, tones)
	require.Contains(t, stepRows(op, false, noon)[1].Message, "paused before this step had finished")
}

func TestCluster_RestoreIsNoFaultOfEtcd(t *testing.T) {
	c := restoring("prod")
	c.Etcd = healthy("prod", 1).Etcd
	for n := range c.Etcd.Members {
		c.Etcd.Members[n].Healthy = false
		setStatus(&c.Machines[n], "EtcdUnhealthy", "etcd is not running")
	}
	setStatus(&c.Machines[0], "Unreachable", "it is rebooting")
	page := newFixture(c).get(t, "/clusters/prod")
	require.NotContains(t, page.values("class"), "badge bad")
	require.NotContains(t, page.values("class"), "text-bad")
}

func TestShorten_KeepsWholeWords(t *testing.T) {
	text := "w-1 is not ready: " + strings.Repeat("something ", 20) + "the Kubernetes Node is not Ready"
	require.Equal(t, "w-1 is not ready: … the Kubernetes Node is not Ready", shorten(60, text))

	c := healthy("prod", 1)
	setStatus(&c.Machines[3], "RollingOut", strings.Repeat("before ", 20)+"unknown flag: --max-podz "+strings.Repeat("after ", 30))
	require.Contains(t, newFixture(c).get(t, "/clusters/prod").text(), "unknown flag: --max-podz")
}

func TestCountDown(t *testing.T) {
	const trying = "w-1 is trying a new config; it rolls back unless it is healthy within "
	require.Equal(t, trying+"12s", countDown(trying+"1m30s", noon.Add(12*time.Second), noon))
	require.Equal(t, trying+"30s", countDown(trying+"30s", time.Time{}, noon))
}
