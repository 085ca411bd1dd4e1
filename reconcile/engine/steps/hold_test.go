package steps

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestIsMember_WithoutAMemberList(t *testing.T) {
	in := &core.Input{State: &clusterstate.State{Machines: map[string]*clusterstate.MachineState{
		"kept":    {MemberID: "a1"},
		"removed": {MemberID: "a2", MemberRemoved: true},
	}}}
	require.True(t, isMember(in, core.EtcdView{}, "kept"))
	require.False(t, isMember(in, core.EtcdView{}, "removed"), "stale data must not take a member's slot")
}
