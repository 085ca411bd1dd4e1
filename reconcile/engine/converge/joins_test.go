package converge

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

func TestAMemberThatWasPromotedWhileItsRemovalWasTriedIsNotCalledStuck(t *testing.T) {
	now := time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)
	in := &core.Input{Now: now, Timing: core.DefaultTiming(), State: &clusterstate.State{}}
	next := &clusterstate.State{Joins: map[string]*clusterstate.JoinState{"66": {Machine: "cp-2", FirstSeen: now.Add(-time.Hour), Acts: 1, ActAt: now}}}
	etcd := core.EtcdView{Known: true, Members: []talos.EtcdMember{{ID: 0x65, Name: "cp-1"}, {ID: 0x66, Name: "cp-2"}}, Joined: map[string]bool{"cp-1": true}}
	says := map[string]core.Verdict{}
	everyone := func(string) bool { return true }
	require.Nil(t, RepairMembers(in, next, etcd, says, everyone))
	require.Empty(t, says)

	etcd.Members[1].Learner = true
	require.Nil(t, RepairMembers(in, next, etcd, says, everyone), "it was asked for a moment ago")
	require.Equal(t, "JoinStuck", says["cp-2"].Reason)
}
