package converge

import (
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/support/statetest"
)

func TestTable_EveryOwnerHasOneRow(t *testing.T) {
	var owners []string
	for n, r := range table {
		require.Equal(t, r.owner != "", r.resolve != nil, "row %d (%s) needs both an owner and a resolver, or neither", n, r.work)
		if r.owner != "" {
			owners = append(owners, string(r.owner))
		}
	}
	source, err := os.ReadFile("../../../statefile/clusterstate/intent.go")
	require.NoError(t, err)
	var declared []string
	for _, match := range regexp.MustCompile(`Owner = "(.*)"`).FindAllSubmatch(source, -1) {
		declared = append(declared, string(match[1]))
	}
	require.ElementsMatch(t, declared, append(owners, string(clusterstate.OwnerOperation)), "operations have their own table")
	require.Nil(t, Resolver(clusterstate.Intent{Action: "reboot", Owner: "of a later version"}))
}

func TestTable_MatchesActivities(t *testing.T) {
	works := map[activity.Work]bool{}
	for _, r := range table {
		if r.work != "" {
			require.Contains(t, activity.Own, r.work)
			require.NotNil(t, r.next, r.work)
			works[r.work] = true
		}
	}
	require.Len(t, works, len(activity.Own))
}

func TestQueued_LockHolderYieldsOnlyToAPlannedCall(t *testing.T) {
	// This rollout would queue an upgrade, and the upgrade's lock queues the rollout.
	d := &steps.Decision{In: &core.Input{}, Next: &clusterstate.State{
		Lock: &clusterstate.Lock{Holder: core.LockUpgrade}, Flights: statetest.RollingOut(&clusterstate.RolloutState{Phase: clusterstate.PhaseDrain}),
	}}
	require.Empty(t, display.Text(d.Queued(activity.Upgrade)))
	require.Empty(t, display.Text(d.Queued(activity.FirstConfig)))
	require.Contains(t, display.Text(d.Queued(activity.Rollout)), "the cluster lock is held by upgrade")
	d.Plan.Actions = []core.Action{{Kind: core.ActUncordon}}
	for _, r := range table {
		require.NotEmpty(t, display.Text(d.Queued(r.work)), r.work)
	}
}
