package upgrade

import (
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

func TestManifestChanged_IgnoresRecordsOfEarlierReleases(t *testing.T) {
	active, err := configloader.NewFromBytes([]byte("version: v1alpha1\nmachine: {type: controlplane}\ncluster: {proxy: {mode: ipvs}}"))
	require.NoError(t, err)
	in := &core.Input{State: &clusterstate.State{}, Seen: map[string]core.Seen{"cp-1": {Observation: talos.Observation{Mode: talos.ModeConfigured, UUID: "1", Active: active}}}}
	in.Cluster.Machines = []*schema.TalosMachine{{Metadata: schema.ObjectMeta{Name: "cp-1"}, Spec: schema.MachineSpec{UUID: "1"}}}
	for _, current := range []bool{false, true} {
		in.State.Machines = map[string]*clusterstate.MachineState{"cp-1": {Deferred: []clusterstate.DeferredChange{{Field: "cluster.proxy", InEffect: "old", Sync: current}}}}
		require.Equal(t, current, manifestChanged(&steps.Decision{In: in, Next: in.State, Wanted: []string{"cp-1"}}, schema.ManifestsBuiltin))
	}
}
