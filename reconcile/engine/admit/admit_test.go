package admit

import (
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/test/support/statetest"
)

func TestTable_HasEveryRuleAndStep(t *testing.T) {
	used := slices.Concat(slices.Collect(maps.Values(rulesOf))...)
	for reason := ManualReboots; reason <= PodsStarting; reason++ {
		require.Contains(t, checks, reason)
		require.Contains(t, used, reason)
	}
	for step := Queue; step <= ManifestCheck; step++ {
		require.NotEmpty(t, rulesOf[step], "step %d admits every machine", step)
	}
}

var changingCalls = []core.Action{
	{Kind: core.ActTry, Machine: "w-2"},
	{Kind: core.ActStage, Machine: "w-2"},
	{Kind: core.ActReboot, Machine: "w-2", Digest: "staged"},
	{Kind: core.ActInstall, Machine: "w-2"},
	{Kind: core.ActLegacyUpgrade, Machine: "w-2"},
	{Kind: core.ActSetImage, Machine: "w-2", Component: render.Kubelet},
	{Kind: core.ActSyncManifests},
}

func recheck(record *clusterstate.Trial, a core.Action) Verdict {
	s := &clusterstate.State{Trial: record, Revision: clusterstate.RevisionState{Applied: "new"}}
	return Recheck(core.Cluster{Object: &schema.TalosCluster{}}, s, a)
}

func TestRecheck_RefusesEveryChangeDuringAHold(t *testing.T) {
	held := &clusterstate.Trial{Findings: []clusterstate.Finding{{Machine: "w-1", Phase: clusterstate.FindingFailed}}}
	unread := &clusterstate.Trial{Unread: &clusterstate.Unread{Problem: diag.New("timeout")}}
	for _, a := range changingCalls {
		require.True(t, recheck(nil, a).Admitted(), a.Kind)
		require.Equal(t, WorkloadsWorse, recheck(held, a).Reason, a.Kind)
		require.Equal(t, WorkloadsUnread, recheck(unread, a).Reason, a.Kind)
		a.Exceptions = []core.Exception{Repair}
		require.True(t, recheck(held, a).Admitted(), a.Kind)
	}
	require.True(t, recheck(held, core.Action{Kind: core.ActUncordon, Machine: "w-2"}).Admitted())
}

func TestRecheck_AdmitsWhatHasPassedTheHold(t *testing.T) {
	held := &clusterstate.Trial{Findings: []clusterstate.Finding{{Machine: "w-1", Phase: clusterstate.FindingFailed}}}
	call := core.Action{Kind: core.ActTry, Machine: "w-1", Exceptions: []core.Exception{Correction}}
	require.True(t, recheck(held, call).Admitted())
	held.Stranding = &clusterstate.Stranding{Phase: clusterstate.StrandingNoNode, Machines: []string{"w-1"}}
	require.Equal(t, WouldStrand, recheck(held, call).Reason)
}

func TestRecheck_Canary(t *testing.T) {
	first := &schema.TalosMachine{Metadata: schema.ObjectMeta{Name: "w-1"}, Spec: schema.MachineSpec{Approved: true}}
	cluster := core.Cluster{Object: &schema.TalosCluster{}, Machines: []*schema.TalosMachine{first}}
	for name, c := range map[string]struct {
		call    core.Action
		stopped bool
		want    Reason
	}{
		"an untested config":       {call: core.Action{Kind: core.ActStage, Change: "untested"}, want: CanaryFirst},
		"a tested config":          {call: core.Action{Kind: core.ActStage, Change: "tested"}},
		"a repair":                 {call: core.Action{Kind: core.ActStage, Repair: true}},
		"a try":                    {call: core.Action{Kind: core.ActTry}},
		"a try after a failure":    {call: core.Action{Kind: core.ActTry}, stopped: true, want: FailedElsewhere},
		"a repair after a failure": {call: core.Action{Kind: core.ActStage, Repair: true}, stopped: true, want: FailedElsewhere},
	} {
		s := &clusterstate.State{
			Proved:   map[string]int{"tested": 1},
			Machines: map[string]*clusterstate.MachineState{"w-1": {Role: "worker", StagedDigest: "new"}, "w-2": {Role: "worker"}},
		}
		if c.stopped {
			s.Flights = statetest.RollingOut(&clusterstate.RolloutState{Machine: "w-1", Stopped: diag.New("it is not Ready")})
		}
		c.call.Machine = "w-2"
		require.Equal(t, c.want, Recheck(cluster, s, c.call).Reason, name)
	}
}

func TestEndedBy_CoversEveryRule(t *testing.T) {
	d := &steps.Decision{In: &core.Input{}, Next: &clusterstate.State{}}
	for reason := range checks {
		require.NotZero(t, endedBy(d, Request{}, Verdict{Outcome: Wait, Reason: reason}), "rule %d", reason)
	}
}
