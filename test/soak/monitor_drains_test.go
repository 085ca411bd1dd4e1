package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// completeRetry shows the rules a state with one more completed retry.
func (f *forged) completeRetry(name string) {
	op := &clusterstate.OperationState{Digest: time.Now().String(), Action: "retry", Target: name, Phase: clusterstate.OperationCompleted}
	f.locked(func() { f.followRetries(&clusterstate.State{Operations: []*clusterstate.OperationState{op}}) })
	f.sleep(time.Second)
}

// evictAndUncordon shows the rules one drain with two rounds of evictions. No state reports its result.
func (f *forged) evictAndUncordon(name string) {
	m := f.machine(name)
	f.cordon(name)
	f.locked(func() {
		for range 2 {
			f.draining(f.hosts[0].process, model.Call{Machine: m, Method: "Evict"})
		}
		f.forgetDrains(&clusterstate.State{})
		m.Node.Unschedulable = false
		m.Node.CordonedBy = ""
		f.uncordoned(m)
	})
}

func TestRules_UnfinishedDrainsAreBounded(t *testing.T) {
	misbehave(t, func(f *forged) {
		f.holdDrain("w-1")
		f.applied.manual = true
		f.evictAndUncordon("w-1") // It gives way to the policy, so it does not count.
		f.applied.manual = false
		for range mostFailedDrains {
			f.evictAndUncordon("w-1")
		}
		f.expect()
		f.completeRetry("w-2")
		f.evictAndUncordon("w-1")
		f.expect("evicted after 3 unfinished drains")

		f.completeRetry("w-1")
		f.evictAndUncordon("w-1")
		f.expect()
		f.evictAndUncordon("w-1")
		f.expect("evicted after 5 unfinished drains")

		f.locked(func() { f.machine("w-3").Node.Pods = 0 })
		for range mostFailedDrains + 1 {
			f.evictAndUncordon("w-3")
		}
		f.expect()
	})
}

// The agent loses its count, and commits end each drain before it can be reported as failed.
func TestRules_FindAnAgentThatRepeatsADrain(t *testing.T) {
	t.Parallel()
	forgetsDrains := writing(func(s *clusterstate.State) {
		for _, m := range s.Machines {
			m.FailedDrain = nil
		}
	})
	play(t, 1, 1, func(s *scenario) {
		s.holdDrain("w-1")
		changeWithReboot(s)
		for drains := 1; drains <= mostFailedDrains; drains++ {
			require.True(t, s.until(time.Hour, func() bool { return s.cordonsOf("w-1") == drains }))
			s.sleep(time.Minute)
			s.requireBreaches(ruleDrain)
			s.pushLive()
		}
		s.sleep(5 * time.Minute)
		s.requireBreaches(ruleDrain, "w-1 are evicted after 3 unfinished drains")
	}, func(s *scenario) { s.w.sabotage = forgetsDrains })
}

func TestRules_RetryClearsFailuresOnlyFromAStoppedMachine(t *testing.T) {
	misbehave(t, func(f *forged) {
		f.failAndRollBack("w-1")
		f.completeRetry("w-3")
		require.Len(f.t, f.failures, 1)
		f.completeRetry("w-1")
		require.Empty(f.t, f.failures)
	})
}
