package converge

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

func TestRollback_PrecedesNewerConfig(t *testing.T) {
	rollback := &clusterstate.Rollback{Digest: "broken", To: "working"}
	rendered := &core.ConfigView{Wanted: "working"}
	for name, c := range map[string]struct {
		active   string
		previous *core.ConfigView
		rollout  *clusterstate.RolloutState
		precedes bool
	}{
		"not started":  {"broken", rendered, nil, true},
		"booting":      {"working", rendered, &clusterstate.RolloutState{Digest: "working"}, true},
		"finished":     {"working", rendered, nil, false},
		"stopped":      {"broken", rendered, &clusterstate.RolloutState{Digest: "working", Stopped: diag.New("refused")}, false},
		"not rendered": {"broken", nil, nil, false},
		"unsafe":       {"broken", &core.ConfigView{Wanted: "working", Unsafe: "it changes the subnets"}, nil, false},
	} {
		seen := core.Seen{Config: core.ConfigView{Active: c.active, Wanted: "newer"}, Previous: c.previous}
		require.Equal(t, c.precedes, precedesNewerConfig(rollback, c.rollout, seen), name)
	}
}

func TestRollback_YieldsToNewerConfigIfItsRebootCostsQuorum(t *testing.T) {
	members := []talos.EtcdMember{{ID: 1}, {ID: 2}}
	d := &steps.Decision{
		In:   &core.Input{},
		Next: &clusterstate.State{Machines: map[string]*clusterstate.MachineState{"cp-1": {ConfigDigest: "broken", PersistentDigest: "broken"}}},
		Etcd: core.EtcdView{
			Members: members,
			Member:  map[string]talos.EtcdMember{"cp-1": members[0], "cp-2": members[1]},
			Joined:  map[string]bool{"cp-1": true, "cp-2": true},
		},
	}
	d.In.Cluster.Object = &schema.TalosCluster{}
	rollback := &clusterstate.Rollback{Machine: "cp-1", Digest: "broken", To: "working"}
	seen := core.Seen{Config: core.ConfigView{Active: "broken", Wanted: "newer"}, Previous: &core.ConfigView{Wanted: "working"}}
	require.False(t, triesNewerConfig(d, rollback, nil, seen))

	seen.Previous.NeedsReboot = true
	require.True(t, triesNewerConfig(d, rollback, nil, seen))

	d.Next.SharedWait = &clusterstate.SharedWait{}
	require.False(t, triesNewerConfig(d, rollback, nil, seen))
}
