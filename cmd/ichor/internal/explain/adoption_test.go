package explain

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/remedy"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

func TestFailedAdoptionOffersNoRevert(t *testing.T) {
	c := reconcile.ClusterStatus{Name: "prod", Runner: remedy.NoAgent, Operations: []reconcile.OperationStatus{{Kind: string(schema.OperationAdoptCluster)}}}
	remedies := c.Renderer("").Complete([]remedy.Remedy{remedy.Revert, remedy.Correct})
	c.Sync.Reason = "RolloutStopped"
	c.Problems = []reconcile.Problem{{Reason: c.Sync.Reason, Remedies: remedies}}
	require.Equal(t, remedies[1:], FailedCommit(c).Problem.Remedies)

	c.Sync.LastSuccessful = &statefile.Commit{}
	require.Equal(t, remedies, FailedCommit(c).Problem.Remedies)
}
