package plan

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

func TestRemovedMachineIsNotInstalled(t *testing.T) {
	in := core.Input{State: &statefile.State{}, Cluster: core.Cluster{Object: &schema.TalosCluster{}}}
	end := &statefile.State{Machines: map[string]*statefile.MachineState{"w-1": {Removed: true}}}
	c := &clusterPlan{}
	c.describeUnreachable(in, end, "w-1")
	require.Empty(t, c.out.Unreachable)
	require.Empty(t, c.out.Terms.Disruptions)
}
