package ops

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/contract"
)

func TestDisruptions_GoneMachineIsNotWiped(t *testing.T) {
	removal := func(gone bool) []contract.Disruption {
		node := &schema.NodeOperation{Action: schema.ActionRemove, MachineRef: schema.MachineRef{Name: "cp-3"}, Gone: gone}
		return Disruptions(core.Cluster{}, nil, &clusterstate.OperationState{Digest: "d"}, schema.OperationSpec{Kind: schema.OperationNode, Node: node})
	}
	require.Equal(t, []contract.Disruption{{Kind: contract.Wipe, Machine: "cp-3", Operation: "d"}}, removal(false))
	require.Empty(t, removal(true))
}
