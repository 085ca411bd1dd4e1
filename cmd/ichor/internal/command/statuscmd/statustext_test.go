package statuscmd

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestStatus_BacklogBlamesNoSingleCommit(t *testing.T) {
	c := status.ClusterStatus{Suspects: &statefile.Suspects{TooManySince: "good"}}
	c.Sync.Attempted.Hash = "newest"
	c.Sync.CommitOutcome = clusterstate.CommitOutcome{Result: clusterstate.ResultFailure, Reason: "RolloutStopped"}
	var out strings.Builder
	printHealthAndSync(&cli.App{Terminal: &cli.Terminal{Out: &out}}, c)
	require.Contains(t, out.String(), " for one of the commits since good\n  newest commit: newest")
}
