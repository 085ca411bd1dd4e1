package soak

import (
	"cmp"
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/support/cputime"
)

func withTiming(timing core.Timing) func(*scenario) {
	return func(s *scenario) {
		s.w.unjudged = true
		s.w.spoil = func(_ *process, c *reconcile.Config) { c.Timing = timing }
	}
}

func blockedDrain(change func(*scenario)) func(*scenario) {
	return func(s *scenario) {
		s.holdDrain("w-1")
		change(s)
		s.awaitStatus("w-1", "^DrainFailed")
	}
}

// passesIn counts the passes of the first agent.
func (s *scenario) passesIn(period time.Duration) int {
	count := func() int { return int(s.hosts[0].process.agent.Report().Clusters[0].Passes.Count) }
	before := count()
	s.sleep(period)
	return count() - before
}

func TestPolling_IsSlowWhileOnlyAPersonHelps(t *testing.T) {
	t.Parallel()
	with := func(hold, change func(*scenario)) func(*scenario) {
		return func(s *scenario) {
			hold(s)
			change(s)
			s.sleep(10 * time.Minute)
		}
	}
	for name, c := range map[string]struct {
		begin func(*scenario)
		slow  bool
	}{
		"failed drain, rollout": {blockedDrain(changeWithReboot), true},
		"failed drain, upgrade": {blockedDrain(upgradeTalos), true},
		"manual reboots":        {with(manualReboots, changeWithReboot), true},
		"freeze":                {with(func(s *scenario) { s.freezeFor(48 * time.Hour) }, changeWithReboot), true},
		"dead worker":           {with(func(s *scenario) { s.die("w-1") }, changeWithReboot), false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			timing := core.DefaultTiming()
			play(t, 1, 2, func(s *scenario) {
				c.begin(s)
				s.sleep(2 * time.Minute)
				require.NotEqual(s.t, clusterstate.ResultSuccess, s.read().Sync.Result)
				const period = 5 * time.Minute
				idle := int(period / timing.Steady)
				passes := s.passesIn(period)
				require.Equal(s.t, c.slow, passes <= idle+3, "%d passes, and %d when idle", passes, idle)
			}, withTiming(timing))
		})
	}
}

// cpuOfAnHour returns the CPU time of the hour that follows begin.
func cpuOfAnHour(t *testing.T, begin func(*scenario)) (used time.Duration) {
	play(t, 3, 2, func(s *scenario) {
		begin(s)
		s.sleep(time.Minute)
		before := cputime.Used(t)
		s.sleep(time.Hour)
		used = cputime.Used(t) - before
	}, withTiming(core.DefaultTiming()))
	return used
}

// TestWaitTimes prints its results like a benchmark, which could not use virtual time. Without
// -bench, it checks the rollout of a small cluster.
func TestWaitTimes(t *testing.T) {
	fast := core.DefaultTiming()
	fast.Steady = fast.Busy
	rollouts := func(workers int) (usual, peer time.Duration) {
		return rolloutTime(t, workers, true, changeWithReboot), rolloutTime(t, workers, true, changeWithReboot, withTiming(fast))
	}
	if flag.Lookup("test.bench").Value.String() == "" {
		usual, peer := rollouts(2)
		require.InEpsilon(t, peer, usual, 0.01)
		return
	}
	least := map[string]time.Duration{}
	for range 3 {
		for name, begin := range map[string]func(*scenario){"idle": func(*scenario) {}, "rollout": blockedDrain(changeWithReboot), "upgrade": blockedDrain(upgradeTalos)} {
			used := cpuOfAnHour(t, begin)
			least[name] = min(used, cmp.Or(least[name], used))
		}
	}
	for name, used := range least {
		fmt.Printf("BenchmarkWaitTimes/%s 1 %d %s\n", name, used.Milliseconds(), cputime.Unit)
	}
	usual, peer := rollouts(2)
	fmt.Printf("BenchmarkWaitTimes/default 1 %.0f s-virtual\nBenchmarkWaitTimes/fast 1 %.0f s-virtual\n", usual.Seconds(), peer.Seconds())
}
