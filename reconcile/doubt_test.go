package reconcile

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/statefile"
)

// That no Node was found for a machine doesn't mean that it has none: where one may be its, nothing is taken down undrained, nor forgotten.
func TestAMachineWhoseNodeIsInDoubtIsNeitherTakenForEmptyNorForGone(t *testing.T) {
	s := restorable()
	look := func(nodes ...kube.Node) {
		s.In.Kubernetes = &KubernetesView{}
		core.MatchNodes(s.In.Kubernetes, s.In, nodes)
	}
	var kept *statefile.Evacuation
	stranger := kube.Node{Name: "cp-1", UID: "u", SystemUUID: "uuid of no machine here", Addresses: []string{"10.9.9.9"}, Ready: kube.Yes}
	look(stranger)
	require.Contains(t, steps.Drain(s.In, "cp-1", "op-1", &kept).Stuck, "cannot drain cp-1: Node cp-1 matches the name of cp-1")
	require.Empty(t, kept.Undrained)
	require.Contains(t, s.Runs("cp-1"), "cannot tell whether it is still running")

	its := stranger
	its.Addresses = []string{"10.0.0.11"}
	look(its, kube.Node{Name: "other", UID: "o", Ready: kube.Yes}) // Without another node there is no drain.
	kept = nil
	require.Equal(t, ActCordon, steps.Drain(s.In, "cp-1", "op-1", &kept).Act.Kind)
	require.Contains(t, s.Runs("cp-1"), "its Node is Ready")

	look()
	kept = nil
	require.Empty(t, steps.Drain(s.In, "cp-1", "op-1", &kept))
	require.Contains(t, kept.Undrained, "has no Node in Kubernetes")
	require.Empty(t, s.Runs("cp-1"))
}
