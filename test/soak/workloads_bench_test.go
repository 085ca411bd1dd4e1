package soak

import (
	"flag"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/test/model"
)

const defaultSettlingTime = 90 * time.Second

// rolloutTime returns the virtual time of a healthy change, with or without the workload check, less the settling time.
func rolloutTime(t *testing.T, workers int, checked bool, change func(*scenario), setup ...func(*scenario)) (took time.Duration) {
	play(t, 3, workers, func(s *scenario) {
		s.locked(func() {
			for _, m := range s.cluster.c.Machines {
				maps.Copy(m.Delays, steadyDelays)
			}
		})
		s.sleep(time.Minute)
		began := time.Now()
		change(s)
		s.requireSuccess()
		took = time.Since(began)
		if checked {
			took -= defaultSettlingTime
		}
	}, func(s *scenario) {
		s.cluster.dedicated, s.cluster.c.Plugins, s.cluster.rollout = true, true, fmt.Sprintf("workloads: {enabled: %t}", checked)
		s.cluster.c.Deploy(model.Workload{Name: "web"}, 2*workers)
		s.w.unjudged = true
		s.w.spoil = func(_ *process, c *reconcile.Config) { c.Timing = core.DefaultTiming() }
		for _, f := range setup {
			f(s)
		}
	})
	return took
}

// TestCheckTimes prints its results like a benchmark, which could not use virtual time. Without
// -bench, it checks a live change of a small cluster.
func TestCheckTimes(t *testing.T) {
	live := func(s *scenario) { s.pushLive() }
	if flag.Lookup("test.bench").Value.String() == "" {
		unchecked := rolloutTime(t, 2, false, live)
		withoutProbes := func(s *scenario) { s.cluster.rollout = "workloads: {ignore: [new-pods]}" }
		require.InEpsilon(t, unchecked, rolloutTime(t, 2, true, live, withoutProbes), 0.05)
		require.LessOrEqual(t, rolloutTime(t, 2, true, live)-unchecked, 20*time.Second)
		return
	}
	for name, change := range map[string]func(*scenario){"live": live, "upgrade": func(s *scenario) { s.bump("v1.13.7", "v1.36.2") }} {
		for setting, checked := range map[string]bool{"on": true, "off": false} {
			fmt.Printf("BenchmarkCheckTimes/%s_%s 1 %.0f s-virtual\n", name, setting, rolloutTime(t, 10, checked, change).Seconds())
		}
	}
}

func TestWorkloads_IdlePassReadsNone(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.pushLive()
		s.requireSuccess()
		var reads int
		s.locked(func() { reads = s.cluster.c.WorkloadReads })
		require.Positive(t, reads)
		s.sleep(10 * time.Minute)
		s.locked(func() { require.Equal(t, reads, s.cluster.c.WorkloadReads) })
	}, withWorkloads)
}
