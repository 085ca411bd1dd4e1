package explain

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestFailedAdoptionOffersNoRevert(t *testing.T) {
	c := status.ClusterStatus{Name: "prod", Runner: remedy.NoAgent, Operations: []status.OperationStatus{{Kind: string(schema.OperationAdoptCluster)}}}
	remedies := c.Renderer("").Complete([]remedy.Remedy{remedy.Revert, remedy.Correct})
	c.Sync.Reason = "RolloutStopped"
	c.Problems = []status.Problem{{Reason: c.Sync.Reason, Remedies: remedies}}
	require.Equal(t, remedies[1:], FailedCommit(c).Problem.Remedies)

	c.Sync.LastSuccessful = &clusterstate.Commit{}
	require.Equal(t, remedies, FailedCommit(c).Problem.Remedies)
}

func TestFailedCommit_ShowsTheConsoleStepOfItsMachine(t *testing.T) {
	console := remedy.Do("check the console of w-1")
	c := status.ClusterStatus{Problems: []status.Problem{
		{Reason: "UpgradeStopped", Machines: []string{"w-1"}, Remedies: []remedy.Remedy{remedy.Correct}},
		{Reason: "Unreachable", Remedies: []remedy.Remedy{console, remedy.Do("remove it")}},
		{Reason: "Unreachable", Remedies: []remedy.Remedy{remedy.Do("check the power of w-2")}},
	}}
	c.Sync.Reason = "UpgradeStopped"
	c.Problems[1].Subject.Name = "w-1"
	c.Problems[2].Subject.Name = "w-2"
	require.Equal(t, []remedy.Remedy{remedy.Correct, console}, FailedCommit(c).Problem.Remedies)
}
