package status

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
)

// Talos answers as a booting machine for a moment between its first config and its install.
func TestStarting_ExcusesTheRebootAfterTheInstall(t *testing.T) {
	now := time.Date(2026, 11, 29, 12, 0, 0, 0, time.UTC)
	silent := &clusterstate.MachineState{Managed: true, ConfigSentTo: "fingerprint", ConfigDigest: "a", PersistentDigest: "a",
		Unhealthy: &clusterstate.Unhealthy{}, Ready: clusterstate.NewReadiness(clusterstate.Condition{Reason: "Unreachable", Since: now})}
	state := &clusterstate.State{Machines: map[string]*clusterstate.MachineState{"w-1": silent}}
	require.True(t, Starting(state, "w-1", now.Add(time.Minute)))
	require.False(t, Starting(state, "w-1", now.Add(6*time.Minute)))

	silent.PersistentDigest = ""
	require.False(t, Starting(state, "w-1", now.Add(time.Minute)), "it had booted from its disk")
}
