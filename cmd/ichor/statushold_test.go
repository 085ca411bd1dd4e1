package main

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/command/statuscmd"
	"ichor.maesh.dev/cmd/ichor/internal/screen"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/support/holdfixture"
)

// holdScreen returns the status of five machines during a hold, as a terminal of 100 columns shows it.
func holdScreen(protected, verbose bool, others ...string) string {
	now := time.Now()
	heartbeat := holdfixture.Heartbeat(now)
	state := holdfixture.State(now)
	warning := &readout.All(state.Machines["w-1"].Conditions)[0]
	for _, name := range others {
		f := state.Trial.Findings[0]
		f.Name = name
		state.Trial.Findings = append(state.Trial.Findings, f)
		warning.Message = diag.Newf("%s; %s", f.Message, warning.Message)
	}
	c := reconcile.ClusterReport{State: state, Heartbeat: &heartbeat}.Status(now)
	c.Seal = "checked"
	c.ProtectedBranch = protected
	c.Assess()
	var out bytes.Buffer
	a := &cli.App{Terminal: &cli.Terminal{Out: &out}, Clock: clock.RealClock{}, Verbose: verbose}
	statuscmd.PrintCluster(a, c)
	var rows []string
	for line := range strings.Lines(out.String()) {
		rows = append(rows, screen.Wrap(strings.TrimSuffix(line, "\n"), 100))
	}
	return strings.Join(rows, "\n") + "\n"
}

func TestStatus_HoldFitsOneScreen(t *testing.T) {
	for protected, push := range map[bool]string{false: " git push\n", true: " git push -u origin HEAD\n"} {
		text := holdScreen(protected, false)
		require.LessOrEqual(t, strings.Count(text, "\n"), 30, text)
		crowded := holdScreen(protected, false, "shop/web", "shop/cache") // A cause names at most three.
		require.LessOrEqual(t, strings.Count(crowded, "\n"), 30, crowded)
		require.Regexp(t, `^cluster prod: fault\n  health: Degraded: StatefulSet shop/db has 2 of 4 pods down on w-1 since \d{4}-`, text)
		require.Regexp(t, `times out in \w+: the commit then fails and stays held; Ichor rolls nothing back`, text)
		require.Contains(t, text, " git revert --no-edit -m 1 711570397f71\n")
		require.Contains(t, text, push)
		require.Equal(t, 1, strings.Count(text, "git push"))
		require.Equal(t, protected, strings.Count(text, " git fetch origin && git switch --no-track -c fix-7115703 origin/main\n") == 1)
	}
	text := holdScreen(false, true)
	require.Contains(t, text, "pod db-2 on w-1: container db is in CrashLoopBackOff")
	require.Contains(t, text, "changed on w-1: machine.sysctls.vm.max_map_count: 1024 (was 262144)")
}

func TestHistory_KeepsHoldsAndNotes(t *testing.T) {
	b := newStateBench(t)
	at := time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)
	agent := b.agent()
	require.NoError(t, agent.Create(t.Context(), &clusterstate.State{Cluster: clusterstate.ClusterIdentity{Name: "prod"}}))
	hold := &clusterstate.Hold{Cause: "shop/db is failing", StartedAt: at, EndedAt: at.Add(5 * time.Minute), Accepted: true}
	require.NoError(t, agent.StoreJournal(t.Context(), clusterstate.Journal{Entries: []clusterstate.HistoryEntry{
		{Commit: holdfixture.Good, CommitOutcome: clusterstate.CommitOutcome{Result: clusterstate.ResultSuccess, Message: "on w-1, no image was pulled"}, StartedAt: at},
		{Commit: holdfixture.Held, CommitOutcome: clusterstate.CommitOutcome{Result: clusterstate.ResultSuperseded}, StartedAt: at, Hold: hold},
	}}))
	_, out, _ := b.run("history", "--state", "file://"+b.state)
	require.Contains(t, out, "superseded (held)")
	require.Contains(t, out, "\n\n711570397f71: held for 5m0s, until the loss was accepted: shop/db is failing\n56e409806156: on w-1, no image was pulled\n")
	_, out, _ = b.run("history", "--state", "file://"+b.state, "-o", "json")
	require.Contains(t, out, `"accepted": true`)
}
