package gate

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// signed returns an allowed attempt of a running operation.
func signed(kind core.ActionKind) Attempt {
	a := allowed(kind)
	a.Action.Operation = "digest"
	a.State.Operations = []*clusterstate.OperationState{{Digest: "digest", Phase: clusterstate.OperationRunning, Once: true, AcceptedAt: time.Unix(1, 0)}}
	return a
}

func TestDisarm_ReadsAlarmsAgain(t *testing.T) {
	cluster := model.NewScripted("prod", time.Now)
	m := cluster.Add("cp-2", schema.RoleControlPlane, "10.0.0.2", "u2")
	m.Persistent = &model.Config{}
	m.BootUp()
	m.Bootstrap()
	m.Etcd.Raise(m.Member, core.AlarmNoSpace)
	a := signed(core.ActDisarm)
	a.Action.Boot, a.Action.Facts["alarms"] = m.BootID(), core.AlarmNoSpace
	check := func() error {
		require.NoError(t, readFacts(t.Context(), adaptSession(model.Client{Cluster: cluster}.Session(m)), &a))
		return Refuse(a)
	}
	require.NoError(t, check())

	m.Etcd.Raise(m.Member, core.AlarmCorrupt)
	require.ErrorContains(t, check(), "alarms is now CORRUPT and NOSPACE, but was NOSPACE")
	a.Action.Facts["alarms"] = "CORRUPT and NOSPACE"
	require.ErrorContains(t, check(), "does not set allowCorrupt")
	a.Action.Force = true
	require.NoError(t, check())
	a.Action.Operation = ""
	require.ErrorContains(t, check(), "only by a signed operation")
}

func TestRejoin_RequiresFormerMemberAndHealthyCopies(t *testing.T) {
	a := signed(core.ActReset)
	require.ErrorContains(t, Refuse(a), "cp-2 may still be an etcd member")

	delete(a.Etcd.Member, "cp-2")
	delete(a.Etcd.Machine, 2)
	require.ErrorContains(t, Refuse(a), "may still be an etcd member (member 2, cp-2)")

	a.Etcd.Members = append(a.Etcd.Members[:1], a.Etcd.Members[2])
	require.NoError(t, Refuse(a))

	a.Etcd.Joined["cp-3"] = false
	require.ErrorContains(t, Refuse(a), "cp-3 is unavailable")
	a.Etcd = core.EtcdView{}
	require.ErrorContains(t, Refuse(a), "no control plane returns a member list")
}
