package plan

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestRemovedMachineIsNotInstalled(t *testing.T) {
	in := core.Input{State: &clusterstate.State{}, Cluster: core.Cluster{Object: &schema.TalosCluster{}}}
	end := &clusterstate.State{Machines: map[string]*clusterstate.MachineState{"w-1": {Removed: true}}}
	c := &clusterPlan{}
	c.describeUnreachable(in, end, "w-1")
	require.Empty(t, c.out.Unreachable)
	require.Empty(t, c.out.Terms.Disruptions)
}
