package foreground

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/operate/progress"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile"
)

func TestApply_ProgressOmitsAdvice(t *testing.T) {
	for message, want := range map[string]string{
		"w-1 is not ready: booting; if this persists, run 'ichor node logs'": "w-1 is not ready: booting",
		"waiting for w-1 (booting; no Node (yet))":                           "waiting for w-1 (booting; no Node (yet))",
	} {
		require.Equal(t, want, progress.FirstClause(message))
	}
}

func TestApply_FailsForBackupsAndOperations(t *testing.T) {
	started := time.Date(2026, 12, 1, 10, 0, 0, 0, time.UTC)
	refusedAt := func(at string) reconcile.ClusterStatus {
		return reconcile.ClusterStatus{Operations: []reconcile.OperationStatus{{Name: "op", Phase: "Refused", FinishedAt: at}}}
	}
	require.Contains(t, applyFailure(refusedAt("2026-12-01T10:00:00Z"), started).Headline, "operation op is refused")
	require.Nil(t, applyFailure(refusedAt("2026-12-01T09:00:00Z"), started), "an earlier run has reported it")

	backup := reconcile.ClusterStatus{Problems: []reconcile.Problem{{Kind: "backup", Title: "backup hourly is failing"}}}
	require.Contains(t, applyFailure(backup, started).Headline, "backup hourly is failing")
	require.Nil(t, applyFailure(reconcile.ClusterStatus{Problems: []reconcile.Problem{{Kind: "machine"}}}, started))
}

// The report is that old after a slow last pass, or if the computer has slept.
func TestApply_WaitsIfItsLastReportHasExpired(t *testing.T) {
	observed := time.Date(2026, 12, 1, 10, 0, 0, 0, time.UTC)
	now := observed.Add(2 * time.Minute)
	state := &statefile.State{Ready: statefile.Condition{Reason: "MachinesNotReady"}}
	state.Cluster.Name = "prod"
	state.Revision.Applied = "7d1e5ca0c0ffee"
	report := reconcile.ClusterReport{State: state, Heartbeat: &statefile.Heartbeat{
		Progress: statefile.Progress{ObservedAt: observed, Once: true},
		Lease:    statefile.LeaseStatus{Held: true}, RenewedAt: now, Runner: statefile.RunnerApply,
	}}
	wait := applyWait(report.Status(now), state)
	require.NotNil(t, wait, "without a wait, the command reports success")
	require.Equal(t, "prod waits (Unknown)", wait.Headline)
}
