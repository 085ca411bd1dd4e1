package reconcile

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/internal/core"
)

func TestPacer_SkipPause(t *testing.T) {
	var p pacer
	drained, draining := &kube.Drain{}, &kube.Drain{Left: []kube.Pod{{Name: "web"}}}
	for n, c := range []struct {
		kind    core.ActionKind
		machine string
		drain   *kube.Drain
		skip    bool
	}{
		{core.ActCordon, "w-1", nil, true},
		{core.ActEvict, "w-1", nil, false},
		{core.ActEvict, "w-1", draining, false},
		{core.ActEvict, "w-1", drained, true},
		{core.ActUncordon, "w-1", drained, true},
		{core.ActCordon, "w-2", drained, true},
		{core.ActUncordon, "w-1", drained, false}, // Calls that keep alternating must pause too.
		{core.ActRestartPods, "w-1", drained, false},
	} {
		require.Equal(t, c.skip, p.skipPause(Action{Kind: c.kind, Machine: c.machine}, c.drain), "call %d", n)
	}
}

func TestPass_EndsQuietPeriodAtTheFirstPollAfterIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newModelLab(t, 1, 1)
		config := l.config("agent")
		l.run(config, allReady)
		var began, ended time.Time
		upgraded := l.bump(l.runs("w-1").TalosVersion, "v1.36.11")
		l.run(config, func(r Report) bool {
			if len(r.Clusters) == 0 || r.Clusters[0].State == nil {
				return false
			}
			if record := r.Clusters[0].State.Machines["w-1"].Unhealthy; record != nil {
				began, ended = record.QuietSince, time.Time{}
			} else if ended.IsZero() {
				ended = time.Now()
			}
			return upgraded(r)
		})
		require.GreaterOrEqual(t, ended.Sub(began), config.Timing.Quiet)
		require.Less(t, ended.Sub(began), config.Timing.Quiet+config.Timing.Busy)
	})
}
