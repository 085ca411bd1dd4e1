package steps

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

func TestBackupsStandStillWhereTheyAreNotOurs(t *testing.T) {
	done := time.Date(2026, 11, 29, 10, 0, 0, 0, time.UTC)
	cluster := core.Cluster{Object: &schema.TalosCluster{Metadata: schema.ObjectMeta{Name: "prod"}}}
	state := func(reason string) *statefile.State {
		return &statefile.State{Bootstrap: &statefile.BootstrapRecord{Done: done}, Machines: map[string]*statefile.MachineState{
			"cp-1": {Ready: statefile.Condition{Status: true, Reason: "Ready"}}, "cp-2": {Ready: statefile.Condition{Reason: reason}}}}
	}
	in := core.Input{Cluster: cluster, Now: done.Add(FirstBackupPatience), State: &statefile.State{}}
	held := BackupHold(state("ManagedElsewhere"), in)
	require.Equal(t, "ManagedElsewhere", held.Reason)
	require.Contains(t, held.Message, "cp-2 is managed by another Ichor instance")
	require.Empty(t, BackupHold(state("Unreachable"), in).Reason)
}
