package reconcile

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/testing/talossim"
)

// TestAMachinePowerCycledOnItsWayIntoEtcdIsMended cuts the power of cp-2 while it joins: Talos promotes a learner only in the boot
// that added it, and retries nothing where the member was added and the data never written.
func TestAMachinePowerCycledOnItsWayIntoEtcdIsMended(t *testing.T) {
	t.Parallel()
	t.Run("before it has a name", func(t *testing.T) { onModel(t, 3, 0, interruptJoin(talossim.AfterMemberAdd, "")) })
	t.Run("as a learner", func(t *testing.T) { onBoth(t, 3, 0, interruptJoin(talossim.BeforePromotion, "cp-2")) })
}

// interruptJoin power-cycles cp-2 once it hangs at the point and its member has the name.
func interruptJoin(point, memberName string) func(*testing.T, *lab) {
	return func(t *testing.T, l *lab) {
		node, reached := l.farm.Node("cp-2"), make(chan struct{}, 1)
		node.Inject(talossim.Fault{Method: point, Kind: talossim.Hang, Times: 1, Reached: reached})
		config := l.config("agent-1")
		agent, stop := start(config)
		defer stop()
		l.await(func() bool { return len(reached) > 0 && l.memberOf("cp-1", "cp-2").Name == memberName })
		require.NoError(t, node.PowerCycle())
		l.await(func() bool { return joining(agent.Report(), "cp-2") })
		// The agent starts to time the join in the pass after the one that records it.
		recorded := agent.Report().Clusters[0].Passes.Count
		l.await(func() bool { return agent.Report().Clusters[0].Passes.Count > recorded+1 })
		l.turn(max(config.Timing.LearnerGrace, config.Timing.NamelessGrace))
		l.await(func() bool { return allReady(agent.Report()) })
		l.oneEtcdOfThree()
		require.Equal(t, map[string]int{"cp-1": 1}, l.accepted("Bootstrap"))
		require.Equal(t, 1, l.accepted("EtcdRemoveMemberByID")["cp-1"]+l.accepted("EtcdRemoveMemberByID")["cp-3"], "one member was removed by ID")
	}
}

// joining says whether a machine's member is known as one that hasn't joined.
func joining(r Report, machine string) bool {
	if len(r.Clusters) == 0 || r.Clusters[0].State == nil {
		return false
	}
	for _, join := range r.Clusters[0].State.Joins {
		if join.Machine == machine {
			return true
		}
	}
	return false
}
