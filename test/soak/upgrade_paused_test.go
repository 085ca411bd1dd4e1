package soak

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/test/model"
)

func TestKubernetesUpgrade_ContinuesWithoutAPausedWorkerOnceAccepted(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.bump("v1.13.6", "v1.36.3")
		s.await("the step of w-1", func(state *clusterstate.State) bool {
			return slices.ContainsFunc(state.Flights, func(f clusterstate.Flight) bool { return f.Component != nil && f.Machine() == "w-1" })
		})
		s.hang("kubelet", "w-1")
		s.awaitCluster("^UpgradeStopped: ")
		s.cluster.paused = "w-1"
		s.push("pause")
		s.sleep(15 * time.Minute)
		require.Equal(s.t, "v1.36.3 v1.36.3 v1.36.2", s.each(releasesOf(render.Kubelet)))
		s.acceptAsPrinted()
		s.sleep(15 * time.Minute)
		require.Equal(s.t, "v1.36.3 v1.36.3 v1.36.3", s.each(releasesOf(render.Kubelet)))
	}, unreported, func(s *scenario) { s.cluster.addRollout("maxUnavailableWorkers: 2, workloads: {enabled: false}") })
}

func TestKubernetesUpgrade_PausedControlPlaneKeepsItsWayBack(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.breakImage("kube-apiserver:v1.36.3", model.ImageNeverReady)
		s.bump("v1.13.6", "v1.36.3")
		s.awaitCluster("^UpgradeStopped: ")
		s.cluster.paused = "cp-1"
		s.push("pause")
		s.sleep(5 * time.Minute)
		s.power(false, "cp-1")
		s.sleep(2 * time.Minute)
		s.power(true, "cp-1")
		s.sleep(5 * time.Minute)
		s.cluster.paused = ""
		s.bump("v1.13.6", "v1.36.2")
		s.awaitReady()
		require.Equal(s.t, "v1.36.2", s.each(releasesOf(render.APIServer)))
	}, unreported)
}
