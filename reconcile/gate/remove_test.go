package gate_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/talos"
)

// oneAnswer answers every look with the same.
type oneAnswer struct {
	gate.Nodes
	talos.Observation
}

func (o oneAnswer) Observe(context.Context, talos.Target) talos.Observation { return o.Observation }

type oneNode struct {
	gate.Kubernetes
	node kube.Node
}

func (o oneNode) Nodes(context.Context) ([]kube.Node, error) { return []kube.Node{o.node}, nil }

func TestANodeIsNotDeletedWhileItsMachineRunsOrMayRun(t *testing.T) {
	const uuid = "4c4c4544-0042-3510-8052-b4c04f4e3732"
	for _, c := range []struct {
		what  string
		seen  talos.Observation
		fails string
	}{
		{"nobody answers", talos.Observation{}, ""},
		{"it is wiped", talos.Observation{Mode: talos.ModeMaintenance, UUID: uuid}, ""},
		{"another machine has its address", talos.Observation{Mode: talos.ModeConfigured, UUID: "11111111-2222-3333-4444-555555555555"}, ""},
		{"it runs", talos.Observation{Mode: talos.ModeConfigured, UUID: uuid}, "is running and configured"},
		{"it runs, its UUID written otherwise", talos.Observation{Mode: talos.ModeConfigured, UUID: "4C4C4544-0042-3510-8052-B4C04F4E3732"}, "is running and configured"},
		{"something runs and doesn't say what it is", talos.Observation{Mode: talos.ModeConfigured, Problem: "no UUID"}, "cannot be identified: no UUID"},
	} {
		t.Run(c.what, func(t *testing.T) {
			g := &gate.Gate{Nodes: oneAnswer{Observation: c.seen}, Kubernetes: oneNode{node: kube.Node{Name: "w-1", UID: "uid"}}}
			_, a, err := gate.ProbeNode(g, t.Context(), gate.Call{Action: core.Action{Kind: core.ActDeleteNode, Machine: "w-1", Node: "w-1"}, Declared: uuid}, gate.Attempt{})
			if c.fails != "" {
				require.ErrorContains(t, err, c.fails)
				return
			}
			require.NoError(t, err)
			require.Equal(t, "uid", a.Facts["node"])
		})
	}
}

// TestMaintenanceModeShowsThatAllWasWiped: Talos wipes one partition after the other and ends at the first that it can't, and a machine without
// STATE is in maintenance mode whatever else it holds.
func TestMaintenanceModeShowsThatAllWasWiped(t *testing.T) {
	require.Equal(t, []string{"EPHEMERAL", "STATE"}, gate.PartitionLabels(gate.CallSpecs[core.ActResetMachine].Partitions))
}
