package status

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
)

// The finding belongs to w-2, which changed last and ran none of the pods.
func TestFailingWorkloads_NamesWhereEndedPodsWere(t *testing.T) {
	db := workload.Ref{Kind: workload.StatefulSet, Name: "shop/db"}
	owner := workload.Owner{Desired: 2}
	for n, pod := range []workload.Pod{{Name: "replaced", Node: "node-2"}, {Name: "db-0", Node: "node-1"}, {Name: "db-1", Node: "node-1"}} {
		pod.Created = time.Unix(int64(n), 0)
		pod.Cause = "secret"
		owner.AddEnded(pod)
	}
	in := &core.Input{Kubernetes: &core.KubernetesView{Nodes: map[string]kube.Node{"w-1": {Name: "node-1"}, "w-2": {Name: "node-2"}}}}
	in.Workloads.View.Owners = map[workload.Ref]workload.Owner{db: owner}
	trial := &clusterstate.Trial{Findings: []clusterstate.Finding{{Machine: "w-2", Kind: db.Kind, Name: db.Name, Symptom: clusterstate.SymptomElsewhere}}}

	c := ClusterStatus{findings: trial.Findings}
	require.Equal(t, "StatefulSet shop/db is failing", c.describeLoss(""), "the agent has yet to publish the pods")

	c.workloads = FailingWorkloads(in, trial, strings.NewReplacer("secret", "(hidden)").Replace)
	require.Equal(t, "StatefulSet shop/db has 2 of 2 pods down on w-1", c.describeLoss(""))
	require.Equal(t, []clusterstate.FailingPod{{Name: "db-0", Machine: "w-1", Cause: "(hidden)"}, {Name: "db-1", Machine: "w-1", Cause: "(hidden)"}}, c.workloads[0].Pods)
}
