package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestQuotaRemedy_MemberThatIchorMayNotChange(t *testing.T) {
	m := &schema.TalosMachine{}
	m.Metadata.Name, m.Source.File = "cp-4", "cp-4.yaml"
	in := &Input{Cluster: Cluster{Object: &schema.TalosCluster{}, Machines: []*schema.TalosMachine{m}}, State: &clusterstate.State{}}
	remedy := func() string { return display.Text(quotaRemedy(in, EtcdView{}, []string{"cp-4"}, diag.None)) }

	require.Contains(t, remedy(), "approve cp-4 until etcd is repaired (set spec.approved: true in cp-4.yaml)")
	require.NotContains(t, remedy(), "ichor etcd defrag")

	m.Spec.Approved = true
	require.Contains(t, remedy(), "ichor etcd defrag cp-4")

	in.State.Machines = map[string]*clusterstate.MachineState{"cp-4": {Standing: clusterstate.StandingOverCap}}
	require.Contains(t, remedy(), "cp-4 is held; raise spec.controlPlane.count")

	in.State.Machines["cp-4"].Standing = clusterstate.StandingOther
	in.Cluster.Machines = nil // A member may be known only from the state.
	require.NotContains(t, remedy(), "approve")
}
