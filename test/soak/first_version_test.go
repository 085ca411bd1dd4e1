package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/test/model"
)

// startingBroken declares a Kubernetes version whose components never start.
func startingBroken(version string) func(*scenario) {
	return func(s *scenario) {
		startingAt("v1.13.6", version)(s)
		s.cluster.c.Images[":"+version] = model.ImageNeverReady
	}
}

func kubeletInConfig(m *model.Machine) string { return imagename.ReleaseOf(m.Active.Images.Kubelet) }

func correctFirstVersion(s *scenario, arm func()) {
	s.sleep(15 * time.Minute)
	arm()
	s.bump("v1.13.6", "v1.36.2")
	s.awaitReady()
	require.Equal(s.t, clusterstate.ResultSuccess, s.settleCommit().Result)
	require.Empty(s.t, s.each(s.cluster.behind))
	require.False(s.t, s.state().Bootstrap.AwaitsKubernetes)
	require.Empty(s.t, s.state().Bootstrap.FirstKubernetes)
}

func TestFirstVersion_IsCorrected(t *testing.T) {
	t.Parallel()
	for name, wrong := range map[string]string{"too high": "v1.36.22", "too low": "v1.36.1", "an older minor": "v1.35.99"} {
		t.Run(name, func(t *testing.T) {
			play(t, 3, 1, func(s *scenario) {
				correctFirstVersion(s, func() {})
				require.Equal(s.t, "v1.36.2 v1.36.2 v1.36.2 v1.36.2", s.each(kubeletInConfig))

				s.bump("v1.13.6", "v1.36.0")
				s.sleep(10 * time.Minute)
				require.Equal(s.t, "v1.36.2 v1.36.2 v1.36.2 v1.36.2", s.each(kubeletInConfig), "a version that has answered is not lowered")
			}, beforeReady, unreported, startingBroken(wrong))
		})
	}
}

func TestFirstVersion_IsCorrectedByApply(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.apply(func(p *process) { time.AfterFunc(15*time.Minute, func() { p.kill("by the user") }) })
		s.bump("v1.13.6", "v1.36.2")
		s.requireApplied(clusterstate.ResultSuccess, "")
		require.Equal(s.t, "v1.36.2 v1.36.2", s.each(kubeletInConfig))
	}, withoutAgent, unreported, startingBroken("v1.36.22"))
}

func TestFirstVersion_AgentKilled(t *testing.T) {
	t.Parallel()
	atEachPoint(t, "the correction of a first version", 4, func(t *testing.T, point int) (killed bool) {
		play(t, 1, 1, func(s *scenario) {
			var first *process
			correctFirstVersion(s, func() {
				first = s.hosts[0].process
				s.locked(func() { killAtEffect(first, point) })
			})
			killed = first.isDead()
		}, beforeReady, unreported, startingBroken("v1.36.22"))
		return killed
	})
}

// The run ends before the API server starts. When Ichor next looks, that server has run and is down.
func TestFirstVersion_AnUnobservedAPIServerCounts(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.apply(func(p *process) {
			go func() {
				s.until(time.Hour, func() bool { return s.state() != nil && s.state().Bootstrap != nil && len(s.calls("bootstrap")) > 0 })
				p.kill("by the user")
			}()
		})
		require.True(s.t, s.state().Bootstrap.AwaitsKubernetes)
		s.sleep(time.Hour)
		s.breakImage(":v1.36.2", model.ImageNeverReady)
		s.locked(s.machine("cp-1").PowerCycle)
		s.sleep(5 * time.Minute)
		s.locked(func() { require.False(s.t, s.machine("cp-1").Serves()) })

		s.bump("v1.13.6", "v1.36.1")
		s.apply(func(p *process) { time.AfterFunc(15*time.Minute, func() { p.kill("by the user") }) })
		require.Equal(s.t, "v1.36.2", s.each(kubeletInConfig))
	}, withoutAgent, unreported)
}

// An API server writes its first objects before it is ready.
func TestFirstVersion_ReachesWorkersAfterEtcdHasFilled(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.sleep(15 * time.Minute)
		var serving time.Time
		starting := func() bool {
			serving = while(s.machine("cp-1").Serves(), serving)
			return !serving.IsZero() && time.Since(serving) < 15*time.Second
		}
		s.misreport("cp-1", starting, func(o *talos.Observation) { o.APIServer.Ready = fact.No })
		s.bump("v1.13.6", "v1.36.2")
		s.requireVerdict(clusterstate.ResultSuccess, "")
		require.NotContains(s.t, s.each(kubeletInConfig), "v1.36.22")
	}, beforeReady, unreported, startingBroken("v1.36.22"))
}

func TestFirstVersion_ReachesAWorkerThatWasOffUntilTheNextOne(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.sleep(10 * time.Minute)
		s.power(false, "w-2")
		s.bump("v1.13.6", "v1.36.2")
		s.sleep(10 * time.Minute)
		s.bump("v1.13.6", "v1.36.3")
		s.sleep(time.Minute)
		s.power(true, "w-2")
		s.requireVerdict(clusterstate.ResultSuccess, "")
		require.Equal(s.t, "v1.36.3 v1.36.3 v1.36.3", s.each(kubeletInConfig))
		require.False(s.t, s.state().Bootstrap.LateWorkers)
	}, beforeReady, unreported, startingBroken("v1.36.22"))
}
