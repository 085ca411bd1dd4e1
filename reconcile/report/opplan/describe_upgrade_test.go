package opplan_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/report/opplan"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestDescribeUpgrade_WarnsOfAReinstall(t *testing.T) {
	for running, warns := range map[string]bool{"v1.13.7": true, "v1.13.6": false} {
		state := remembered("cp-1")
		state.Machines["w-1"] = &clusterstate.MachineState{Managed: true, TalosVersion: running}
		spec := nodeSpec("upgrade", "w-1", func(n *schema.NodeOperation) { n.Image = "example.com/installer:v1.13.7" })
		plan := opplan.DescribeOperation(plannedCluster(planned{controlPlanes: 1, workers: 2}), state, &schema.TalosOperation{Spec: spec})
		require.Equal(t, warns, strings.Contains(strings.Join(plan.Warnings, "\n"), "w-1 already runs Talos v1.13.7"), running)
	}
}
