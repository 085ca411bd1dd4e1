package foreground

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/operate/progress"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestApply_ProgressOmitsAdvice(t *testing.T) {
	for message, want := range map[string]string{
		"w-1 is not ready: booting; if this persists, run 'ichor node logs'": "w-1 is not ready: booting",
		"waiting for w-1 (booting; no Node (yet))":                           "waiting for w-1 (booting; no Node (yet))",
	} {
		require.Equal(t, want, progress.FirstClause(message))
	}
}

func TestApply_EndsWithTheVerdict(t *testing.T) {
	started := time.Date(2026, 12, 1, 10, 0, 0, 0, time.UTC)
	refusedAt := func(at string) func(*status.ClusterStatus) {
		return func(c *status.ClusterStatus) {
			c.Operations = []status.OperationStatus{{Name: "op", Phase: "Refused", FinishedAt: at}}
		}
	}
	for name, c := range map[string]struct {
		change   func(*status.ClusterStatus)
		verdict  status.VerdictStatus
		headline string
	}{
		"refused now":     {refusedAt("2026-12-01T10:00:00Z"), status.VerdictFault, "prod: operation op is refused"},
		"refused earlier": {refusedAt("2026-12-01T09:00:00Z"), status.VerdictOK, ""},
		"backup": {func(c *status.ClusterStatus) {
			c.Backups = []status.BackupStatus{{Name: "hourly", Reason: "Failed"}}
		}, status.VerdictFault, "prod: backup hourly is failing"},
		"dead machine": {func(c *status.ClusterStatus) {
			c.Ready = false
			c.Reason = "MachinesNotReady"
			c.Machines = []status.MachineStatus{{Name: "cp-1", Managed: true, Reason: "Unreachable"}}
		}, status.VerdictFault, "prod: cp-1 is unreachable"},
		"lock": {func(c *status.ClusterStatus) {
			c.Ready = false
			c.Reason = "Locked"
		}, status.VerdictPending, "prod waits (Locked)"},
	} {
		status := status.ClusterStatus{Name: "prod", Ready: true, Reason: "Ready", Revision: status.RevisionStatus{Applied: "a"}}
		status.Assess() // The commit succeeds.
		c.change(&status)
		status.Assess()
		verdict, stop := endOfRun(status, started)
		require.Equal(t, c.verdict, verdict, name)
		require.Equal(t, c.headline, stop.Headline, name)
	}
}

// The report is that old after a slow last pass, or if the computer has slept.
func TestApply_FailsIfItsLastReportHasExpired(t *testing.T) {
	observed := time.Date(2026, 12, 1, 10, 0, 0, 0, time.UTC)
	now := observed.Add(2 * time.Minute)
	state := &clusterstate.State{Ready: clusterstate.NewReadiness(clusterstate.Condition{Reason: "MachinesNotReady"})}
	state.Cluster.Name = "prod"
	state.Revision.Applied = "7d1e5ca0c0ffee"
	report := reconcile.ClusterReport{State: state, Heartbeat: &statefile.Heartbeat{
		Progress: statefile.Progress{ObservedAt: observed, Once: true},
		Lease:    statefile.LeaseStatus{Held: true}, RenewedAt: now, Runner: statefile.RunnerApply,
	}}
	verdict, stop := endOfRun(report.Status(now), observed)
	require.Equal(t, status.VerdictFault, verdict)
	require.Equal(t, "prod: the last reported status is too old to trust", stop.Headline)
}
