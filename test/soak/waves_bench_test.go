package soak

import (
	"flag"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/cputime"
)

// steadyDelays are the middles of the model's ranges, so that every worker takes equally long.
var steadyDelays = map[string]time.Duration{
	model.DelayPull: 12 * time.Second, model.DelayGoingDown: 15 * time.Second, "away": 40 * time.Second, "booting": 19 * time.Second,
}

// upgradeWorkers upgrades Talos on a cluster, and returns the virtual and the CPU time of its workers' part.
func upgradeWorkers(t *testing.T, workers, parallel int, before ...func(*scenario)) (took, cpu time.Duration) {
	play(t, 3, workers, func(s *scenario) {
		s.locked(func() {
			for _, m := range s.cluster.c.Machines {
				maps.Copy(m.Delays, steadyDelays)
			}
		})
		for _, prepare := range before {
			prepare(s)
		}
		s.bump("v1.13.7", "v1.36.2")
		done := func(machines int) func(*clusterstate.State) bool {
			return func(state *clusterstate.State) bool { return state.Upgrade == nil || state.Upgrade.Done >= machines }
		}
		s.await("the control planes", done(3))
		began, used := time.Now(), cputime.Used(t)
		for n := 20; n < workers; n += 20 { // Each wait has a limit.
			s.await("the next workers", done(n))
		}
		s.await("the workers", done(3+workers))
		took, cpu = time.Since(began), cputime.Used(t)-used
		require.Equal(t, 3+workers, strings.Count(s.each(talosOf), "v1.13.7"))
	}, inWavesOf(parallel), func(s *scenario) {
		s.w.unjudged = true
		s.w.spoil = func(_ *process, c *reconcile.Config) { c.Timing = core.DefaultTiming() }
	})
	return took, cpu
}

// withPods gives the workload check a DaemonSet, devices and a Deployment to compare on every worker.
func withPods(s *scenario) {
	s.locked(func() { s.cluster.c.Plugins = true })
	s.startWeb(len(s.workerNames()))
}

// unevenly spreads the workers' upgrades over four minutes, from three minutes on.
func unevenly(s *scenario) {
	s.locked(func() {
		for _, m := range s.cluster.c.Machines {
			m.Delays["away"] += 38*time.Second + time.Duration(model.Draw(1, m.Name)%240)*time.Second
		}
	})
}

// TestWaveTimes prints its results like a benchmark, which could not use virtual time. Without
// -bench, it checks the gain on a small cluster.
func TestWaveTimes(t *testing.T) {
	if flag.Lookup("test.bench").Value.String() == "" {
		serial, _ := upgradeWorkers(t, 7, 1)
		waves, _ := upgradeWorkers(t, 7, 4)
		require.InDelta(t, 3.0/7, waves.Seconds()/serial.Seconds(), 0.1, "seven workers make three waves")
		return
	}
	report := func(name string, took, cpu time.Duration) {
		fmt.Printf("BenchmarkWaveTimes/%s 1 %.0f s-virtual %d %s\n", name, took.Seconds(), cpu.Milliseconds(), cputime.Unit)
	}
	for _, workers := range []int{100, 1000} {
		took, cpu := upgradeWorkers(t, workers, workers/10, withPods)
		report(fmt.Sprint(workers), took, cpu)
	}
	serial, cpu := upgradeWorkers(t, 100, 1, withPods)
	report("serial", serial, cpu)
	refilled, cpu := upgradeWorkers(t, 100, 10, unevenly)
	report("refilled", refilled, cpu)
	whole, cpu := upgradeWorkers(t, 100, 10, unevenly, withOpenGate)
	report("whole", whole, cpu)
	waves := 0
	for left, size := 100, 1; left > 0; left, size = left-size, min(2*size, 10) {
		waves++
	}
	report("ideal", serial/100*time.Duration(waves), 0)
}
