package waves

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// Talos learns of an uncordon after the API server, so a finished wave would shrink the next one.
func TestWaveSize_PrefersTheNodesCordon(t *testing.T) {
	in := &core.Input{State: &clusterstate.State{Proved: map[string]int{"config:a": 1}}, Seen: map[string]core.Seen{},
		Cluster: core.Cluster{Object: &schema.TalosCluster{}}, Kubernetes: &core.KubernetesView{}}
	in.Cluster.Object.Spec.Rollout = schema.RolloutSpec{ParallelWorkers: "2", MaxUnavailableWorkers: "2"}
	worker := &schema.TalosMachine{}
	worker.Metadata.Name, worker.Spec.UUID, worker.Spec.Role, worker.Spec.Approved = "a", "uuid", schema.RoleWorker, true
	in.Cluster.Machines = []*schema.TalosMachine{worker}
	in.Seen["a"] = core.Seen{Observation: talos.Observation{UUID: "uuid", Mode: talos.ModeConfigured, Stage: "running", Ready: true,
		NodeReady: fact.Yes, Unschedulable: fact.Yes}}
	size := func(nodes map[string]kube.Node) int {
		in.Kubernetes.Nodes = nodes
		return waveSize(&steps.Decision{In: in, Next: in.State}, "config:a", Wave{Drains: true})
	}
	require.Equal(t, 2, size(map[string]kube.Node{"a": {}}))
	require.Equal(t, 1, size(map[string]kube.Node{"a": {Unschedulable: true}}))
	require.Equal(t, 1, size(nil), "without its Node, Talos is believed")
}
