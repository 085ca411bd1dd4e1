package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

func TestManifests_RevertSyncsWhileAVersionIsAhead(t *testing.T) {
	t.Parallel()
	for name, next := range map[string]versions{"Kubernetes": {"v1.13.6", "v1.36.3"}, "Talos": {"v1.13.7", "v1.36.2"}} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 1, func(s *scenario) {
				s.cluster.versions = next
				s.commit(ipvs)
				s.requireVerdict(clusterstate.ResultSuccess, "")
				objects, _ := s.synced()
				require.Contains(s.t, objects, "ipvs")

				s.cluster.versions = versions{"v1.13.6", "v1.36.2"}
				s.commit("")
				s.sleep(15 * time.Minute)
				objects, _ = s.synced()
				require.NotContains(s.t, objects, "ipvs")
				require.NotContains(s.t, s.conditions(), "NotInEffect")
			})
		})
	}
}

func TestManifests_ReportThatARevertedVersionWasNeverSynced(t *testing.T) {
	t.Parallel()
	for _, revertAt := range []string{"installing .* cp-1", "draining w-1"} {
		t.Run(revertAt, func(t *testing.T) {
			play(t, 1, 2, func(s *scenario) {
				s.locked(func() {
					s.machine("cp-1").Delays[model.DelayInstaller] = 3 * time.Minute
					s.machine("w-1").Node.Pods = 60
				})
				s.bump("v1.14.1", "v1.36.2")
				s.awaitCluster(revertAt)
				s.bump("v1.13.6", "v1.36.2")
				s.sleep(15 * time.Minute)
				s.commit(ipvs)
				s.sleep(15 * time.Minute)
				_, syncs := s.synced()
				require.Zero(s.t, syncs)
				require.Contains(s.t, s.conditions(), "NotInEffect: a changed manifest is synced once cp-1 runs the version in Git")
			})
		})
	}
}
