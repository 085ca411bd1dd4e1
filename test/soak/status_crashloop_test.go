package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/model"
)

func TestHealth_CrashLoopDuringUpgrade(t *testing.T) {
	t.Parallel()
	for _, component := range []string{"kube-apiserver", "kube-scheduler"} {
		t.Run(component, func(t *testing.T) {
			play(t, 3, 0, func(s *scenario) {
				s.breakImage(component+":v1.36.3", model.ImageNeverReady)
				s.bump("v1.13.6", "v1.36.3")
				require.True(s.t, s.until(time.Hour, func() bool { return s.read().Health.Status == "Degraded" }))
				require.Equal(s.t, "Upgrading", s.read().Reason, "health does not wait for the step's deadline")
				s.bump("v1.13.6", "v1.36.2")
				s.awaitReady()
				require.Equal(s.t, "Healthy", s.read().Health.Status)
			})
		})
	}
}

func TestHealth_CrashLoopDuringManifestSync(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.startWorkload(model.Workload{Name: "kube-proxy", Manifest: "10-kube-proxy"}, 2)
		s.commit("cluster: {proxy: {extraArgs: {" + model.SettingStopsWorkload + ": a}}}")
		require.True(s.t, s.until(time.Hour, func() bool { return s.read().Health.Status == "Degraded" }))
		require.Equal(s.t, "Degraded ManifestPodsFailing", s.problems())
		require.Regexp(s.t, `^\w+.\S*kube-proxy fails`, s.read().Problems[0].Cause)
		s.awaitCluster("^ManifestSyncFailed")
		require.Equal(s.t, "Degraded", s.read().Health.Status)
		s.commit("")
		s.awaitReady()
		require.Equal(s.t, "Healthy", s.problems())
	})
}
