package ops

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
)

func TestStagedConfig_NoRebootForRemovedMember(t *testing.T) {
	memory := &clusterstate.MachineState{}
	state := &clusterstate.State{Machines: map[string]*clusterstate.MachineState{"cp-3": memory}}
	require.Contains(t, stagedConfig(state, "cp-3").String(), "'ichor node reboot cp-3'")
	memory.MemberRemoved = true
	require.Contains(t, stagedConfig(state, "cp-3").String(), "let it rejoin first")
	require.NotContains(t, stagedConfig(state, "cp-3").String(), "reboot")
}
