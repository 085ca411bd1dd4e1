package reconcile

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/internal/gate"
)

func TestWorkerLabelsAndTaints_ReachNode(t *testing.T) {
	t.Parallel()
	l := newSimulatedLab(t, 1, 1)
	const file = "clusters/prod/machines/w-1.yaml"
	original := string(l.fleet.files[file].Data)
	api, err := OpenKubernetes(time.Now)(l.fleet.bundle, []string{l.farm[0].Address()})
	require.NoError(t, err)
	apply := func(agent, spec string) kube.Node {
		l.fleet.write(file, original+spec)
		commit := l.source.Push(l.fleet.files)
		report := l.run(l.config(agent), func(r Report) bool { return allReady(r) && r.Clusters[0].State.Revision.Applied == commit })
		require.True(t, allReady(report), "%+v", report.Problems())
		nodes, err := api.Nodes(t.Context())
		require.NoError(t, err)
		require.Len(t, nodes, 2)
		return nodes[1]
	}

	const spec = "  labels: {node-role.kubernetes.io/worker: '', rack: a}\n  taints: ['dedicated=db:NoSchedule']\n"
	node := apply("agent-1", spec)
	require.Subset(t, node.Metadata, []string{"node-role.kubernetes.io/worker=", "rack=a", "dedicated=db:NoSchedule"})

	require.NoError(t, gate.AdaptKubernetes(api).UpdateNode(t.Context(), node, []string{"foreign:NoSchedule"}, []string{"dedicated=db:NoSchedule"}))
	require.ElementsMatch(t, []string{"foreign:NoSchedule", "dedicated=db:NoSchedule"}, apply("agent-2", spec).Taints)

	node = apply("agent-3", "  taints: ['gpu:NoSchedule']\n")
	require.ElementsMatch(t, []string{"foreign:NoSchedule", "gpu:NoSchedule"}, node.Taints)
	require.NotContains(t, node.Metadata, "node-role.kubernetes.io/worker=")
}
