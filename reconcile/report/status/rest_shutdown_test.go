package status

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile"
)

func TestRestOf_IgnoresTheWorkBehindAClusterShutdown(t *testing.T) {
	limits := Limits{Timing: core.DefaultTiming()}
	state := &statefile.State{Operations: []*statefile.OperationState{{Name: "defragment", Phase: statefile.OperationRunning}}}
	for step, want := range map[string]Rest{
		statefile.ShutdownOff:       limits.forStabilizing(),
		statefile.ShutdownReturning: limits.ForRecovery(),
	} {
		c := ClusterStatus{Reason: "ShutDown", Operations: []OperationStatus{{Phase: string(statefile.OperationShutDown), Step: step}}}
		require.Equal(t, want, RestOf(c, state, core.Waits{}, limits), step)
	}
}
