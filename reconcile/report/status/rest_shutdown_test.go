package status

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestRestOf_IgnoresTheWorkBehindAClusterShutdown(t *testing.T) {
	limits := Limits{Timing: core.DefaultTiming()}
	state := &clusterstate.State{Operations: []*clusterstate.OperationState{{Name: "defragment", Phase: clusterstate.OperationRunning}}}
	for step, want := range map[string]Rest{
		clusterstate.ShutdownOff:       limits.forStabilizing(),
		clusterstate.ShutdownReturning: limits.ForRecovery(),
	} {
		c := ClusterStatus{Reason: "ShutDown", Operations: []OperationStatus{{Phase: string(clusterstate.OperationShutDown), Step: step}}}
		require.Equal(t, want, RestOf(c, state, core.Waits{}, limits), step)
	}
}
