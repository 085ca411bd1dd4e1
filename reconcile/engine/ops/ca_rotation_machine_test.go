package ops

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestStagedConfig_NoRebootForRemovedMember(t *testing.T) {
	memory := &clusterstate.MachineState{}
	state := &clusterstate.State{Machines: map[string]*clusterstate.MachineState{"cp-3": memory}}
	require.Contains(t, display.Text(stagedConfig(state, "cp-3")), "'ichor node reboot cp-3'")
	memory.MemberRemoved = true
	require.Contains(t, display.Text(stagedConfig(state, "cp-3")), "let it rejoin first")
	require.NotContains(t, display.Text(stagedConfig(state, "cp-3")), "reboot")
}
