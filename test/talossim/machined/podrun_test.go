package machined

import (
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/stretchr/testify/require"
	clocktesting "k8s.io/utils/clock/testing"
)

func second(n int) time.Time { return time.Unix(int64(n), 0) }

func TestPodRun_Status(t *testing.T) {
	api, bad := podSpec{name: k8s.APIServerID}, podSpec{name: k8s.APIServerID, crashes: true}
	for name, c := range map[string]struct {
		spec           podSpec
		age, started   int
		waiting        string
		restarts       int32
		ready, working bool
	}{
		"starts late":                {spec: api, age: 7, waiting: "ContainerCreating"},
		"is ready before it serves":  {spec: api, age: 23, started: 8, ready: true},
		"serves":                     {spec: api, age: 24, started: 8, ready: true, working: true},
		"is ready until it crashes":  {spec: bad, age: 9, started: 8, ready: true},
		"backs off":                  {spec: bad, age: 19, waiting: "CrashLoopBackOff"},
		"doubles its back-off":       {spec: bad, age: 42, started: 42, restarts: 2, ready: true},
		"fails its probe, if it has": {spec: podSpec{name: k8s.SchedulerID, crashes: true}, age: 20, started: 20, restarts: 1},
	} {
		t.Run(name, func(t *testing.T) {
			run := &podRun{spec: c.spec, pace: Pace{Scale: 1}, admitted: second(0), startTime: second(0)}
			got := run.status(second(c.age)).ContainerStatuses[0]
			require.Equal(t, c.working, run.working(second(c.age)))
			require.Equal(t, c.ready, got.Ready)
			require.Equal(t, c.restarts, got.RestartCount)
			if c.waiting != "" {
				require.Equal(t, c.waiting, got.State.Waiting.Reason)
			} else {
				require.Equal(t, second(c.started), got.State.Running.StartedAt.Time)
			}
		})
	}
}

func TestPodRun_TerminatingAPIServerLooksReady(t *testing.T) {
	run := &podRun{spec: podSpec{name: k8s.APIServerID}, pace: Pace{Scale: 1}, admitted: second(0), terminated: second(100)}
	require.False(t, run.working(second(100)))
	require.True(t, run.status(second(129)).ContainerStatuses[0].Ready)
	require.False(t, run.ended(second(129)))
	require.True(t, run.ended(second(130)))
}

func TestPodRun_RecoversSlowlyAfterACrashLoop(t *testing.T) {
	run := &podRun{spec: podSpec{name: k8s.APIServerID}, pace: Pace{Scale: 1}, admitted: second(0), recovers: true}
	pods := &staticPods{m: &Machine{}, runs: map[string]*podRun{k8s.APIServerID: run}}
	for age, recovered := range map[int]bool{24: false, 83: false, 84: true} {
		pods.m.pace = Pace{Scale: 1, Clock: clocktesting.NewFakeClock(second(age))}
		require.Equal(t, recovered, run.working(second(age)), age)
		require.Equal(t, recovered, !pods.busy(), age)
	}
}
