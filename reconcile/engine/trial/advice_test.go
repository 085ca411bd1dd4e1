package trial

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestAdvice_NeverIgnoresAMachine(t *testing.T) {
	d := &steps.Decision{Next: &clusterstate.State{Trial: &clusterstate.Trial{}}}
	down := clusterstate.Finding{Machine: "w-1", Kind: workload.Machine, Name: "w-1", Commit: "abc"}
	web := clusterstate.Finding{Machine: "w-1", Kind: workload.Deployment, Name: "shop/web", Commit: "abc"}
	require.NotContains(t, remedy.Sentence(acceptOrIgnore(d, []clusterstate.Finding{down})), "ignore")
	require.Contains(t, remedy.Sentence(acceptOrIgnore(d, []clusterstate.Finding{down, web})), "add shop/web to spec.rollout.workloads.ignore")
}
