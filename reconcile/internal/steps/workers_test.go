package steps

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

func TestRemedies_OmitRemovalDuringTry(t *testing.T) {
	for name, c := range map[string]struct {
		state   statefile.State
		removal bool
	}{
		"no try":           {statefile.State{}, true},
		"another's try":    {statefile.State{Rollout: &statefile.RolloutState{Machine: "b", Phase: core.PhaseTried}}, true},
		"a stopped try":    {statefile.State{Rollout: &statefile.RolloutState{Machine: "a", Phase: core.PhaseTried, Stopped: "late"}}, true},
		"a try being sent": {statefile.State{Rollout: &statefile.RolloutState{Machine: "a", Phase: core.PhaseTry}}, false},
		"an active try":    {statefile.State{Rollout: &statefile.RolloutState{Machine: "a", Phase: core.PhaseTried}}, false},
		"a try of CAs":     {statefile.State{Intent: &statefile.Intent{Machine: "a", Action: string(core.ActTryCAs)}}, false},
	} {
		t.Run(name, func(t *testing.T) {
			silent := &schema.TalosMachine{}
			silent.Metadata.Name, silent.Spec.Role, silent.Spec.Approved = "a", schema.RoleWorker, true
			in := &core.Input{State: &c.state, Cluster: core.Cluster{Object: &schema.TalosCluster{}, Machines: []*schema.TalosMachine{silent}}}
			etcd := core.EtcdView{Members: []talos.EtcdMember{{ID: 1}}, Machine: map[uint64]string{1: "a"}}
			for _, remedy := range []string{TooManyWorkersDown(&Decision{In: in, Next: in.State}, "b", false), core.DeadMemberHint(in, etcd)} {
				if c.removal {
					require.Contains(t, remedy, "remove a --gone")
				} else {
					require.NotContains(t, remedy, "remove")
					require.Contains(t, remedy, "it is trying a new config")
				}
			}
		})
	}
}

// Talos learns of an uncordon after the API server, so a finished wave would shrink the next one.
func TestWaveSize_PrefersTheNodesCordon(t *testing.T) {
	in := &core.Input{State: &statefile.State{Proved: map[string]int{"config:a": 1}}, Seen: map[string]core.Seen{},
		Cluster: core.Cluster{Object: &schema.TalosCluster{}}, Kubernetes: &core.KubernetesView{}}
	in.Cluster.Object.Spec.Rollout = schema.RolloutSpec{ParallelWorkers: "2", MaxUnavailableWorkers: "2"}
	worker := &schema.TalosMachine{}
	worker.Metadata.Name, worker.Spec.UUID, worker.Spec.Role, worker.Spec.Approved = "a", "uuid", schema.RoleWorker, true
	in.Cluster.Machines = []*schema.TalosMachine{worker}
	in.Seen["a"] = core.Seen{Observation: talos.Observation{UUID: "uuid", Mode: talos.ModeConfigured, Stage: "running", Ready: true,
		NodeReady: talos.Yes, Unschedulable: talos.Yes}}
	size := func(nodes map[string]kube.Node) int {
		in.Kubernetes.Nodes = nodes
		return waveSize(&Decision{In: in, Next: in.State}, "config:a", Wave{Drains: true})
	}
	require.Equal(t, 2, size(map[string]kube.Node{"a": {}}))
	require.Equal(t, 1, size(map[string]kube.Node{"a": {Unschedulable: true}}))
	require.Equal(t, 1, size(nil), "without its Node, Talos is believed")
}
