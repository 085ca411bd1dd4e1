package keeper

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
)

func TestNothingOlderThanTheLastBootstrapOrRestoreIsPrunedUnproved(t *testing.T) {
	bootstrapped, restored := time.Date(2026, 11, 1, 0, 0, 0, 0, time.UTC), time.Date(2026, 11, 30, 0, 0, 0, 0, time.UTC)
	for name, test := range map[string]struct {
		state clusterstate.State
		want  time.Time
	}{
		"neither":                 {clusterstate.State{}, time.Time{}},
		"a bootstrap under way":   {clusterstate.State{Bootstrap: &clusterstate.BootstrapRecord{At: bootstrapped}}, bootstrapped},
		"a bootstrap":             {clusterstate.State{Bootstrap: &clusterstate.BootstrapRecord{At: bootstrapped.Add(-time.Hour), Done: bootstrapped}}, bootstrapped},
		"a restore after it":      {clusterstate.State{Bootstrap: &clusterstate.BootstrapRecord{Done: bootstrapped}, LastRestore: &clusterstate.RestoreRecord{At: restored}}, restored},
		"a restore of an adopted": {clusterstate.State{LastRestore: &clusterstate.RestoreRecord{At: restored}}, restored},
	} {
		require.Equal(t, test.want, guard(&test.state).Past, name)
	}
}
