package web

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/support/statetest"
)

func TestMetrics_NeedsOperator(t *testing.T) {
	b := newBench(t, nil)
	cluster := &b.agent.report.Clusters[0]
	cluster.Ready.Reason = "StateForged"
	cluster.State.Machines["cp-1"].Conditions = clusterstate.NewConditions([]clusterstate.Condition{{Type: "StaleNode", Status: true}, {Type: "Ahead", Status: true}})
	statetest.SetReason(&cluster.State.Machines["cp-2"].Ready, "RollingOut")
	statetest.SetReason(&cluster.State.Machines["w-1"].Ready, "RolloutStopped")
	statetest.SetReason(&cluster.State.Backups["offsite"].Ready, "DrillFailed")
	require.ElementsMatch(t, []string{
		`ichor_needs_operator{cluster="prod",kind="cluster",name="prod",reason="StateForged",severity="fault"} 1`,
		`ichor_needs_operator{cluster="prod",kind="condition",name="cp-1",reason="StaleNode",severity="notice"} 1`,
		`ichor_needs_operator{cluster="prod",kind="machine",name="w-1",reason="RolloutStopped",severity="critical"} 1`,
		`ichor_needs_operator{cluster="prod",kind="backup",name="offsite",reason="DrillFailed",severity="critical"} 1`,
	}, regexp.MustCompile(`(?m)^ichor_needs_operator.*`).FindAllString(b.get("/metrics").Body.String(), -1))
}
