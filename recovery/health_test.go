package recovery

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/health"
)

func TestRun_EndsAfterQuietPeriod(t *testing.T) {
	s := working(t)
	withKubernetes(s)
	r, _, ctx := s.process(0)
	require.NoError(t, s.begin(ctx, r))
	// The scheduler is ready at every observation, but restarts between them.
	s.advanceUntil(r, func() bool {
		s.showPod("cp-2", talos.StaticPod{Name: "kube-scheduler", Current: true, Ready: true, Started: s.clock.Now().Add(s.machines["cp-2"].ClockOffset)})
		return r.marker.Survivors != nil && s.clock.Since(r.marker.Survivors.Since) > 5*time.Minute
	})
	stable := s.clock.Now()
	m, err := r.Go(ctx)
	require.NoError(t, err)
	require.Empty(t, m.Notes)
	require.GreaterOrEqual(t, m.Ended.Sub(stable), health.QuietPeriod)
}

func TestRun_UnhealthyControlPlaneIsNoSuccess(t *testing.T) {
	s := working(t)
	withKubernetes(s)
	s.showPod("cp-2", talos.StaticPod{Name: health.APIServer, Waiting: "CrashLoopBackOff"})
	const want = "cp-2 is not healthy: kube-apiserver is not running"
	r, _, ctx := s.process(0)
	r.StopIfUnhealthy = true
	require.NoError(t, s.begin(ctx, r))
	_, err := r.Go(ctx)
	require.ErrorContains(t, err, want)

	m, _, err := s.run(0)
	require.NoError(t, err)
	require.Contains(t, fmt.Sprint(m.Notes), want)
	require.Contains(t, m.Unhealthy, want)
}
