package converge

import (
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/support/statetest"
)

func TestTable_EveryCallHasOneOwner(t *testing.T) {
	owners := map[call]int{}
	for n, r := range table {
		require.Equal(t, len(r.owns) > 0, r.resolve != nil, "row %d (%s) needs both calls and a resolver, or neither", n, r.work)
		for _, c := range r.owns {
			owners[c]++
			require.Equal(t, 1, owners[c], "%v", c)
		}
	}
	signedOnly := []core.ActionKind{core.ActShutdown, core.ActResetMachine, core.ActWipeDisks, core.ActDisarm, core.ActDeleteNode, core.ActTryCAs, core.ActSetCAs}
	upgradeOnly := []core.ActionKind{core.ActInstall, core.ActLegacyUpgrade, core.ActSetImage}
	source, err := os.ReadFile("../core/action.go")
	require.NoError(t, err)
	kinds := regexp.MustCompile(`ActionKind = "(.*)"`).FindAllSubmatch(source, -1)
	require.NotEmpty(t, kinds)
	for _, match := range kinds {
		kind := core.ActionKind(match[1])
		unowned := core.Idempotent(kind) || slices.Contains(signedOnly, kind) || slices.Contains(upgradeOnly, kind)
		require.Equal(t, unowned, Resolver(clusterstate.Intent{Action: string(kind)}) == nil, "%s", kind)
	}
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

// The intents are spelled as they are stored, because stored ones must keep their owner.
func TestOwner_StoredIntents(t *testing.T) {
	image := map[string]string{"image": "installer:v1"}
	for _, test := range []struct {
		intent clusterstate.Intent
		want   activity.Work
	}{
		{clusterstate.Intent{Action: "first-config", Digest: "c1"}, activity.FirstConfig},
		{clusterstate.Intent{Action: "bootstrap"}, activity.Bootstrap},
		{clusterstate.Intent{Action: "bootstrap", Operation: "d1"}, activity.Bootstrap},
		{clusterstate.Intent{Action: "reboot"}, activity.Join},
		{clusterstate.Intent{Action: "reboot", Digest: "c1"}, activity.Rollout},
		{clusterstate.Intent{Action: "reboot", Facts: image}, activity.Upgrade},
		{clusterstate.Intent{Action: "install", Facts: image, Operation: "d1"}, activity.Upgrade},
		{clusterstate.Intent{Action: "forfeit-leadership", Facts: image}, activity.Upgrade},
		{clusterstate.Intent{Action: "forfeit-leadership"}, activity.Defragment},
		{clusterstate.Intent{Action: "delete-kube-proxy"}, activity.KubeProxy},
	} {
		require.Equal(t, test.want, owner(test.intent).work, "%+v", test.intent)
	}
	for _, action := range []string{"reboot", "forfeit-leadership", "restart-service", "remove-member"} {
		require.Nil(t, Resolver(clusterstate.Intent{Action: action, Operation: "d1"}), "a signed %s belongs to its operation", action)
	}
	require.Nil(t, Resolver(clusterstate.Intent{Action: "of a later version"}))
	require.NotEqual(t, callOf(clusterstate.Intent{Action: "restart-service", Facts: map[string]string{"vip": "192.0.2.1"}}),
		callOf(clusterstate.Intent{Action: "restart-service", Facts: map[string]string{"hung": "yes"}}))
}

func TestQueued_LockHolderYieldsOnlyToAPlannedCall(t *testing.T) {
	// This rollout would queue an upgrade, and the upgrade's lock queues the rollout.
	d := &steps.Decision{In: &core.Input{}, Next: &clusterstate.State{
		Lock: &clusterstate.Lock{Holder: core.LockUpgrade}, Flights: statetest.RollingOut(&clusterstate.RolloutState{Phase: core.PhaseDrain}),
	}}
	require.Empty(t, d.Queued(activity.Upgrade).String())
	require.Empty(t, d.Queued(activity.FirstConfig).String())
	require.Contains(t, d.Queued(activity.Rollout).String(), "the cluster lock is held by upgrade")
	d.Plan.Actions = []core.Action{{Kind: core.ActUncordon}}
	for _, r := range table {
		require.NotEmpty(t, d.Queued(r.work).String(), r.work)
	}
}
