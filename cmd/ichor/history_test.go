package main

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestHistory(t *testing.T) {
	b := newStateBench(t)
	at := time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)
	commit := clusterstate.Commit{Hash: strings.Repeat("ab", 20), Subject: "Talos \x1b[31m1.14", Author: "Test"}
	agent := b.agent()
	require.NoError(t, agent.Create(t.Context(), &clusterstate.State{Cluster: clusterstate.ClusterIdentity{Name: "prod"}, Operations: []*clusterstate.OperationState{{Name: "reboot-w-1", Kind: "node", Action: "reboot",
		Target: "w-1", Phase: clusterstate.OperationCompleted, Signer: "ops (SHA256:x)", StartedAt: at.Add(time.Hour), FinishedAt: at.Add(62 * time.Minute)}}}))
	require.NoError(t, agent.StoreJournal(t.Context(), clusterstate.Journal{Entries: []clusterstate.HistoryEntry{
		{Commit: commit, CommitOutcome: clusterstate.CommitOutcome{Result: clusterstate.ResultFailure, Reason: "RolledBack"}, StartedAt: at, FinishedAt: at.Add(90 * time.Second),
			Changes: &clusterstate.Changes{Machines: "w-1"}},
		{Commit: commit, CommitOutcome: clusterstate.CommitOutcome{Result: clusterstate.ResultPending}, Upgrade: "Talos v1.14.1", StartedAt: at},
	}}))
	code, out, errText := b.run("history", "--state", "file://"+b.state)
	require.Equal(t, cli.ExitOK, code, errText)
	require.Equal(t, "STARTED CLUSTER TYPE NAME OUTCOME DURATION LANDED AUTHOR SUMMARY "+
		"2026-11-30T13:00:00Z prod operation reboot-w-1 Completed 2m0s - ops node reboot w-1 "+
		"2026-11-30T12:00:00Z prod upgrade abababababab pending - - Test upgrade to Talos v1.14.1 "+
		"2026-11-30T12:00:00Z prod commit abababababab failure (RolledBack) 1m30s - Test Talos 1.14 abababababab: prod: machines: w-1", strings.Join(strings.Fields(out), " "))

	_, out, _ = b.run("history", "--state", "file://"+b.state, "--since", "2026-11-30 12:01")
	require.Regexp(t, `^STARTED.*\n.* reboot-w-1 .*\n.* failure .*\n\n`, out, "the commit has ended since then")
	code, _, errText = b.run("history", "--state", "file://"+b.state, "--since", "soon")
	require.NotEqual(t, cli.ExitOK, code)
	require.Contains(t, errText, `--since: "soon" is neither a duration`)

	code, _, errText = b.run("status", "--state", "file://"+b.state, "--commit", commit.Hash)
	require.Equal(t, cli.ExitNo, code)
	require.Contains(t, errText, "commit abababababab failed on cluster prod: RolledBack")
}

func TestHistory_CommitThatWasPassedOver(t *testing.T) {
	b := newStateBench(t)
	commit, applied := clusterstate.Commit{Hash: strings.Repeat("ab", 20), Subject: "Tune"}, strings.Repeat("cd", 20)
	agent := b.agent()
	require.NoError(t, agent.Create(t.Context(), &clusterstate.State{Cluster: clusterstate.ClusterIdentity{Name: "prod"},
		Revision: clusterstate.RevisionState{Observed: applied, Applied: applied}}))
	require.NoError(t, agent.StoreJournal(t.Context(), clusterstate.Journal{Entries: []clusterstate.HistoryEntry{
		{Commit: commit, CommitOutcome: clusterstate.CommitOutcome{Result: clusterstate.ResultSuperseded, Reason: clusterstate.ReasonNotChecked}},
		{Commit: clusterstate.Commit{Hash: applied}, CommitOutcome: clusterstate.CommitOutcome{Result: clusterstate.ResultSuccess}, Files: "1"},
	}}))
	_, out, _ := b.run("history", "--state", "file://"+b.state)
	require.Regexp(t, `abababababab +superseded \(NotChecked\) +- +- +- +Tune`, out)

	code, _, errText := b.run("status", "--state", "file://"+b.state, "--commit", commit.Hash)
	require.Equal(t, cli.ExitNo, code)
	require.Contains(t, errText, "commit abababababab has no outcome of its own")
	require.Contains(t, errText, "ask about commit cdcdcdcdcdcd")
}
