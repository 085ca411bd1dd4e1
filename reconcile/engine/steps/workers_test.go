package steps

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/support/statetest"
)

func TestRemedies_OmitRemovalDuringTry(t *testing.T) {
	for name, c := range map[string]struct {
		state   clusterstate.State
		removal bool
	}{
		"no try":           {clusterstate.State{}, true},
		"another's try":    {clusterstate.State{Flights: statetest.RollingOut(&clusterstate.RolloutState{Machine: "b", Phase: clusterstate.PhaseTried})}, true},
		"a stopped try":    {clusterstate.State{Flights: statetest.RollingOut(&clusterstate.RolloutState{Machine: "a", Phase: clusterstate.PhaseTried, Stopped: diag.New("late")})}, true},
		"a try being sent": {clusterstate.State{Flights: statetest.RollingOut(&clusterstate.RolloutState{Machine: "a", Phase: clusterstate.PhaseTry})}, false},
		"an active try":    {clusterstate.State{Flights: statetest.RollingOut(&clusterstate.RolloutState{Machine: "a", Phase: clusterstate.PhaseTried})}, false},
		"a try of CAs":     {clusterstate.State{Flights: statetest.Calling(&clusterstate.Intent{Machine: "a", Action: string(core.ActTryCAs)})}, false},
	} {
		t.Run(name, func(t *testing.T) {
			silent := &schema.TalosMachine{}
			silent.Metadata.Name, silent.Spec.Role, silent.Spec.Approved = "a", schema.RoleWorker, true
			in := &core.Input{State: &c.state, Cluster: core.Cluster{Object: &schema.TalosCluster{}, Machines: []*schema.TalosMachine{silent}}}
			etcd := core.EtcdView{Members: []talos.EtcdMember{{ID: 1}}, Machine: map[uint64]string{1: "a"}}
			for _, remedy := range []string{display.Text(TooManyWorkersDown(&Decision{In: in, Next: in.State}, "b", false)), display.Text(core.DeadMemberHint(in, etcd))} {
				if c.removal {
					require.Contains(t, remedy, "remove a --gone")
				} else {
					require.NotContains(t, remedy, "remove")
					require.Contains(t, remedy, "the config that it is trying")
				}
			}
		})
	}
}
