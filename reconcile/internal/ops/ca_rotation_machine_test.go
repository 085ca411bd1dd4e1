package ops

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/statefile"
)

func TestStagedConfig_NoRebootForRemovedMember(t *testing.T) {
	memory := &statefile.MachineState{}
	require.Contains(t, stagedConfig("cp-3", memory).String(), "'ichor node reboot cp-3'")
	memory.Conditions = []statefile.Condition{{Type: core.ConditionMemberRemoved, Status: true}}
	require.Contains(t, stagedConfig("cp-3", memory).String(), "let it rejoin first")
	require.NotContains(t, stagedConfig("cp-3", memory).String(), "reboot")
}
