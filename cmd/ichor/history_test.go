package main

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/screen"
	"ichor.maesh.dev/statefile"
)

func TestHistory(t *testing.T) {
	b := newStateBench(t)
	at := time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)
	commit := statefile.Commit{Hash: strings.Repeat("ab", 20), Subject: "Talos \x1b[31m1.14", Author: "Test"}
	agent := b.agent()
	require.NoError(t, agent.Create(t.Context(), &statefile.State{Cluster: statefile.ClusterIdentity{Name: "prod"}, Operations: []*statefile.OperationState{{Name: "reboot-w-1", Kind: "node", Action: "reboot",
		Target: "w-1", Phase: statefile.OperationCompleted, Signer: "ops (SHA256:x)", StartedAt: at.Add(time.Hour), FinishedAt: at.Add(62 * time.Minute)}}}))
	require.NoError(t, agent.StoreHistory(t.Context(), []statefile.HistoryEntry{
		{Commit: commit, CommitOutcome: statefile.CommitOutcome{Result: statefile.ResultFailure, Reason: "RolledBack"}, StartedAt: at, FinishedAt: at.Add(90 * time.Second)},
		{Commit: commit, CommitOutcome: statefile.CommitOutcome{Result: statefile.ResultPending}, Upgrade: "Talos v1.14.1", StartedAt: at},
	}))
	code, out, errText := b.run("history", "--state", "file://"+b.state)
	require.Equal(t, exitOK, code, errText)
	require.Equal(t, "STARTED CLUSTER TYPE NAME OUTCOME DURATION AUTHOR SUMMARY "+
		"2026-11-30T13:00:00Z prod operation reboot-w-1 Completed 2m0s ops node reboot w-1 "+
		"2026-11-30T12:00:00Z prod upgrade abababababab pending - Test Talos v1.14.1 "+
		"2026-11-30T12:00:00Z prod commit abababababab failure (RolledBack) 1m30s Test Talos 1.14", strings.Join(strings.Fields(out), " "))

	code, _, errText = b.run("status", "--state", "file://"+b.state, "--commit", commit.Hash)
	require.Equal(t, exitNo, code)
	require.Contains(t, errText, "commit abababababab failed on cluster prod: RolledBack")
}

func TestHistory_StaysATableWithLongNamesAndReasons(t *testing.T) {
	var out strings.Builder
	a := &app{terminal: &terminal{out: screen.New(&out, func() (int, int) { return 80, 24 })}}
	at := time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)
	require.NoError(t, a.printHistory([]historyRow{
		{Cluster: "prod", Type: "operation", Name: "20261130-etcd-restore-prod-2", Outcome: "Completed", Summary: "etcd-restore prod", StartedAt: at},
		{Cluster: "prod", Type: "commit", Name: strings.Repeat("ab", 20), Outcome: "failure", Reason: "WorkloadsRegressed", Summary: "tune", StartedAt: at},
	}))
	require.Equal(t, `STARTED (UTC)  NAME                          OUTCOME    SUMMARY
Nov 30 12:00   20261130-etcd-restore-prod-2  Completed  etcd-restore prod
Nov 30 12:00   abababababab                  failure    (WorkloadsRegressed)
                                                        tune
`, out.String())
}
