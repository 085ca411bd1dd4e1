package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/support/statetest"
)

// damageEtcd restarts control planes with data that etcd cannot open.
func (s *scenario) damageEtcd(names ...string) {
	s.locked(func() {
		for _, name := range names {
			m := s.machine(name)
			m.DataDamaged = true
			m.TouchedAt = time.Now()
			m.PowerCycle()
		}
	})
}

func (s *scenario) requireRejoined(operation, name string) {
	s.t.Helper()
	s.awaitOperation(operation, clusterstate.OperationCompleted)
	s.awaitReady()
	require.Equal(s.t, []string{name}, s.calls("reset-ephemeral"))
}

func (s *scenario) awaitCompletedOrPaused(name string) *clusterstate.OperationState {
	s.t.Helper()
	var found *clusterstate.OperationState
	s.await(name+" to complete or pause", func(state *clusterstate.State) bool {
		for _, op := range state.Operations {
			if op.Name == name {
				found = op
				return op.Phase == clusterstate.OperationCompleted || op.Phase == clusterstate.OperationPaused
			}
		}
		return false
	})
	return found
}

func TestRejoin_RepairsADamagedMember(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.damageEtcd("cp-3")
		s.requireRejoined(s.follow("etcd rejoin cp-3"), "cp-3")
	})
}

func TestRejoin_KeepsItsSlotInAShrinkingCluster(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.cluster.count = 1
		s.cluster.machines["cp-3"].approved = false
		s.push("a lower count")
		s.damageEtcd("cp-1")

		s.awaitOperation(s.follow("etcd rejoin cp-1"), clusterstate.OperationCompleted)
		require.Equal(t, []string{"cp-1"}, s.calls("reset-ephemeral"))
	})
}

func TestRejoin_IsSuggestedBesideAWaitingChange(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.commit(fileWith("valid"))
		s.sleep(3 * time.Minute)
		s.damageEtcd("cp-3")
		s.awaitOperation(s.follow("etcd rejoin cp-3"), clusterstate.OperationCompleted)
	}, manualReboots)
}

func TestRejoin_KeepsDataThatMayBeNeeded(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		controlPlanes int
		fault         func(*scenario)
	}{
		"only the kubelet fails": {3, func(s *scenario) { s.hang("kubelet", "cp-3") }},
		"no quorum":              {3, func(s *scenario) { s.damageEtcd("cp-2", "cp-3") }},
		"another member is down": {5, func(s *scenario) { s.damageEtcd("cp-2", "cp-3") }},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, test.controlPlanes, 0, func(s *scenario) {
				test.fault(s)
				s.sleep(10 * time.Minute)
				require.NotContains(t, statetest.Message(s.state().Machines["cp-3"].Ready), "rejoin")
				s.awaitOperation(s.signAction(schema.ActionEtcdRejoin, "cp-3", "    confirm: cp-3\n"), clusterstate.OperationPaused)
				require.Empty(t, s.journal("remove-member", "reset-ephemeral"))
			})
		})
	}
}

func TestRejoin_AgentKilled(t *testing.T) {
	t.Parallel()
	atEachPoint(t, "a rejoin from its remedy", 1, func(t *testing.T, n int) (killed bool) {
		play(t, 3, 0, func(s *scenario) {
			s.damageEtcd("cp-3")
			rejoin, first := s.follow("etcd rejoin cp-3"), s.hosts[0].process
			killAtEffect(first, n)
			// A wipe that was recorded but never sent is not repeated, so the user follows the message.
			if op := s.awaitCompletedOrPaused(rejoin); op.Phase == clusterstate.OperationPaused {
				require.Contains(t, display.Text(op.Message), "then sign a new one with 'ichor etcd rejoin cp-3'")
				require.Empty(t, s.calls("reset-ephemeral"))
				s.control(s.cluster, op, false, "")
				s.awaitOperation(rejoin, clusterstate.OperationCancelled)
				rejoin = s.follow("etcd rejoin cp-3")
			}
			s.requireRejoined(rejoin, "cp-3")
			killed = first.isDead()
			first.after(0, nil)
			require.True(t, killed || n > 4, "the crash points were not reached")
		})
		return killed
	})
}

func TestRejoin_SparesAnEtcdThatHasJustStarted(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.hang("kubelet", "cp-3")
		s.sleep(10 * time.Minute)
		s.locked(func() { // From now on, etcd has just restarted.
			s.machine("cp-3").Misread = func(o *talos.Observation) {
				o.Etcd = talos.EtcdObservation{Service: "Running", Data: fact.Yes, MembersProblem: "deadline exceeded"}
			}
		})
		s.signAction(schema.ActionEtcdRejoin, "cp-3", "    confirm: cp-3\n")
		s.sleep(110 * time.Second)
		require.Empty(t, s.journal("remove-member", "reset-ephemeral"))
	}, unreported)
}

func TestRejoin_SparesAnEtcdThatPullsItsImage(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.hang("etcd", "cp-3")
		s.locked(func() {
			s.machine("cp-3").Misread = func(o *talos.Observation) {
				o.Etcd = talos.EtcdObservation{Service: "Preparing", ServiceMessage: "running pre state", Data: fact.Yes}
			}
		})
		s.sleep(5 * time.Minute)
		s.signAction(schema.ActionEtcdRejoin, "cp-3", "    confirm: cp-3\n")
		s.sleep(10 * time.Minute)
		require.Empty(t, s.journal("remove-member", "reset-ephemeral"))
	}, unreported)
}

func TestRejoin_RepairsAMemberThatHangs(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.hang("etcd", "cp-3")
		s.sleep(15 * time.Minute)
		name := s.signAction(schema.ActionEtcdRejoin, "cp-3", "    confirm: cp-3\n")
		s.sleep(9 * time.Minute)
		require.Empty(t, s.journal("remove-member", "reset-ephemeral"))
		s.requireRejoined(name, "cp-3")
	})
}

func TestRejoin_KeepsAHungMemberIfAnotherIsDown(t *testing.T) {
	t.Parallel()
	play(t, 5, 0, func(s *scenario) {
		s.hang("etcd", "cp-2", "cp-3")
		s.awaitOperation(s.signAction(schema.ActionEtcdRejoin, "cp-3", "    confirm: cp-3\n"), clusterstate.OperationPaused)
		require.Empty(t, s.journal("remove-member", "reset-ephemeral"))
	})
}

func TestRejoin_AgentKilledWhileTheMemberHangs(t *testing.T) {
	t.Parallel()
	atEachPoint(t, "the rejoin of a member that hangs", 2, func(t *testing.T, n int) (killed bool) {
		play(t, 3, 0, func(s *scenario) {
			s.hang("etcd", "cp-3")
			rejoin, first := s.signAction(schema.ActionEtcdRejoin, "cp-3", "    confirm: cp-3\n"), s.hosts[0].process
			s.sleep(9 * time.Minute)
			killAtEffect(first, n)
			if op := s.awaitCompletedOrPaused(rejoin); op.Phase == clusterstate.OperationPaused {
				require.Contains(t, display.Text(op.Message), "then sign a new one with 'ichor etcd rejoin cp-3'")
				s.control(s.cluster, op, false, "")
				s.awaitOperation(rejoin, clusterstate.OperationCancelled)
				rejoin = s.follow("etcd rejoin cp-3")
			}
			s.requireRejoined(rejoin, "cp-3")
			killed = first.isDead()
			first.after(0, nil)
			require.True(t, killed || n > 4, "the crash points were not reached")
		})
		return killed
	})
}

func TestRejoin_Histories(t *testing.T) {
	t.Parallel()
	events := []event{{3, (*run).dataDamaged}, {1, (*run).pushLive}, {1, (*run).kill}}
	for seed := range uint64(10) {
		result := runSeed(t, seed, sharedKeys(t), Options{Breaks: true, events: events})
		if result.Faults["damaged etcd data"] > 0 {
			require.Contains(t, result.History, "ichor etcd rejoin")
			return
		}
	}
	t.Fatal("no history damages a member")
}
