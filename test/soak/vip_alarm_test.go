package soak

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/support/statetest"
)

func conditionMessage(state *clusterstate.State, machine, kind string) string {
	for _, c := range readout.All(state.Machines[machine].Conditions) {
		if c.Type == kind {
			return statetest.Text(c.Message)
		}
	}
	return ""
}

func TestFullEtcd_ExplainsLostVIP(t *testing.T) {
	t.Parallel()
	for _, leader := range []string{"cp-1", "cp-3"} {
		t.Run(leader+" leads", func(t *testing.T) {
			play(t, 3, 1, func(s *scenario) {
				served := func() bool { return s.cluster.c.EndpointServes("https://" + s.cluster.endpoint) }
				require.Equal(s.t, "cp-1", s.holder())
				s.locked(func() { s.machine(leader).Etcd.Leader = s.machine(leader).Member })
				s.fill(99)
				require.Contains(s.t, statetest.Message(s.state().Ready), "a control plane that restarts cannot hold the virtual IP 10.0.1.10 until the alarm is disarmed")

				s.seeToQuota(s.cluster, s.state())
				s.await("the loss of the VIP", func(*clusterstate.State) bool { return s.cluster.c.VIPHolder() == nil })
				require.Len(s.t, s.calls("reboot"), 3, "the address lasts until the last reboot")
				s.await("the remedy", func(state *clusterstate.State) bool {
					return strings.Contains(statetest.Message(state.Ready), "'ichor etcd disarm ")
				})
				s.sleep(5 * time.Minute)
				s.locked(func() { require.False(s.t, served()) })
				const explanation = "no control plane can take the virtual IP 10.0.1.10 during the alarm, and disarming it restores the endpoint"
				require.Contains(s.t, statetest.Message(s.state().Ready), explanation)
				require.Contains(s.t, conditionMessage(s.state(), "cp-1", "EndpointUnreachable"), explanation)

				s.sign(s.cluster.c, nodeBody(s.machine("cp-1"), schema.ActionEtcdDisarm, ""), false, time.Hour)
				s.push("disarm")
				s.awaitReady()
				s.locked(func() { require.True(s.t, served()) })
			}, asReference)
		})
	}
}

func TestEndpoint_DownWhileMachinesAreNotReady(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.hang("kubelet", "cp-1", "w-1")
		s.awaitStatus("cp-1", "NotReady")
		s.locked(func() { s.cluster.c.DeadEndpoint = s.cluster.endpoint })
		s.sleep(2 * time.Minute)
		const down = "the cluster endpoint https://10.0.1.10:6443 no longer answers"
		state := s.state()
		require.Equal(s.t, "MachinesNotReady", readout.Of(state.Ready).Reason)
		require.Contains(s.t, statetest.Message(state.Ready), down)
		require.Contains(s.t, conditionMessage(state, "cp-1", "EndpointUnreachable"), down)
	})
}
