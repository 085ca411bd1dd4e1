package web

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/support/statetest"
)

func TestMetrics_UpgradesAndGates(t *testing.T) {
	b := newBench(t, nil)
	expect := func(lines ...string) {
		t.Helper()
		for _, line := range lines {
			require.Contains(t, b.get("/metrics").Body.String(), "\nichor_"+line+"\n")
		}
	}
	expect(`upgrade_in_progress{cluster="prod"} 0`, `upgrade_stopped{cluster="prod"} 0`)

	state := b.agent.report.Clusters[0].State
	state.Upgrade = &clusterstate.Upgrade{Stage: "Talos", Done: 2, Left: 3}
	statetest.SetReason(&state.Upgrade.Ready, "Upgrading")
	statetest.SetReason(&state.Machines["w-1"].Ready, "ChangePending")
	state.GateWaits = []*clusterstate.GateWait{
		{Gates: []clusterstate.GateStatus{{Name: "db", Message: diag.New("fails"), Error: true, Blocked: true}}},
		{Gates: []clusterstate.GateStatus{{Name: "db"}, {Name: "web"}}},
	}
	expect(`upgrade_in_progress{cluster="prod"} 1`, `upgrade_stopped{cluster="prod"} 0`,
		`upgrade_steps{cluster="prod",stage="Talos",state="done"} 2`, `upgrade_machine_pending{cluster="prod",machine="w-1"} 1`,
		`gate_error{cluster="prod",gate="db"} 1`, `gate_blocked{cluster="prod",gate="db"} 1`, `gate_waiting{cluster="prod",gate="web"} 0`)

	statetest.SetReason(&state.Upgrade.Ready, "ImagePullFailed")
	expect(`upgrade_in_progress{cluster="prod"} 0`, `upgrade_stopped{cluster="prod"} 1`)
	require.NotContains(t, b.get("/metrics").Body.String(), "upgrade_machine_pending")
}
