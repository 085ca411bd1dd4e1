package plan

import (
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/engine/effect"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestRestoresEffective(t *testing.T) {
	original, err := configloader.NewFromBytes([]byte("{version: v1alpha1, machine: {token: a.b}}"))
	require.NoError(t, err)
	changed, err := configloader.NewFromBytes([]byte("{version: v1alpha1, machine: {token: a.b, install: {extraKernelArgs: [quiet]}}}"))
	require.NoError(t, err)
	record := clusterstate.DeferredChange{Field: effect.InstallOptions, InEffect: effect.Hash(original, effect.InstallOptions)}
	state := &clusterstate.State{Machines: map[string]*clusterstate.MachineState{"w-1": {Deferred: []clusterstate.DeferredChange{record}}}}
	require.True(t, restoresEffective(state, "w-1", effect.InstallOptions, original))
	require.False(t, restoresEffective(state, "w-1", effect.InstallOptions, changed))
	require.False(t, restoresEffective(state, "w-2", effect.InstallOptions, original))
}
