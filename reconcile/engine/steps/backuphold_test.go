package steps

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestBackupsStandStillWhereTheyAreNotOurs(t *testing.T) {
	done := time.Date(2026, 11, 29, 10, 0, 0, 0, time.UTC)
	cluster := core.Cluster{Object: &schema.TalosCluster{Metadata: schema.ObjectMeta{Name: "prod"}}}
	state := func(reason string) *clusterstate.State {
		return &clusterstate.State{Bootstrap: &clusterstate.BootstrapRecord{Done: done}, Machines: map[string]*clusterstate.MachineState{
			"cp-1": {Standing: clusterstate.StandingReady}, "cp-2": {Standing: core.Verdict{Reason: reason}.Standing()}}}
	}
	in := core.Input{Cluster: cluster, Now: done.Add(FirstBackupPatience), State: &clusterstate.State{}}
	held := BackupHold(state("ManagedElsewhere"), in)
	require.Equal(t, "ManagedElsewhere", held.Reason)
	require.Contains(t, held.Message, "cp-2 is managed by another Ichor instance")
	require.Empty(t, BackupHold(state("Unreachable"), in).Reason)
}
