package soak

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

func releasesOf(components ...render.Component) func(*model.Machine) string {
	return func(m *model.Machine) (releases string) {
		for _, c := range components {
			releases += "/" + imagename.ReleaseOf(m.Active.Images.Of(c))
		}
		return releases[1:]
	}
}

func TestKubernetesUpgrade_APIServerRestarts(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		controlPlanes int
		to, restarts  string
		// last is the number of components in the last step, and calls the machines that get a config.
		last  int
		calls string
	}{
		{3, "v1.35.3", "1 1 1", 5, "[cp-1 cp-2 cp-3]"},
		{1, "v1.36.2", "1", 5, "[cp-1 cp-1]"},
		{3, "v1.36.2", "2 2 1", 4, "[cp-1 cp-2 cp-3 cp-3 cp-1 cp-2]"},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			play(t, c.controlPlanes, 0, func(s *scenario) {
				before := map[string]int{}
				s.each(func(m *model.Machine) string { before[m.Name] = m.API.Revision; return "" })
				s.bump("v1.13.6", c.to)
				s.awaitCluster(fmt.Sprintf("Kubernetes: %d of %d components", 5*c.controlPlanes-c.last, 5*c.controlPlanes))
				s.awaitUpgraded()
				require.Equal(s.t, c.calls, fmt.Sprint(s.calls("set-image")))
				require.Equal(s.t, c.controlPlanes-1, s.fewestServing)
				require.Equal(s.t, c.restarts, s.each(func(m *model.Machine) string { return fmt.Sprint(m.API.Revision - before[m.Name]) }))
			}, startingAt("v1.13.6", "v1.35.2"))
		})
	}
}

func TestKubernetesUpgrade_RevertRestoresSchedulerAndCount(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.bump("v1.13.6", "v1.36.3")
		s.awaitCluster("upgrading kube-apiserver.* on cp-2 .*\\(")
		s.bump("v1.13.6", "v1.36.2")
		s.awaitCluster("reverting kube-apiserver and 4 other components")
		require.Regexp(s.t, "^Kubernetes: (reverting|waiting)", statetest.Message(s.state().Ready))
		require.Zero(s.t, s.state().Upgrade.Left)
		s.awaitReady()
		require.Equal(s.t, "v1.36.3/v1.36.3 v1.36.2/v1.36.2 v1.36.2/v1.36.2", s.each(releasesOf(render.APIServer, render.Scheduler)))
	})
}

// A stored upgrade may have raised every API server before the first scheduler.
func TestKubernetesUpgrade_FinishesWithSchedulerLeftBehind(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.fleet.bad["clusters/prod/controlplane.yaml"] = "cluster: {scheduler: {image: 'registry.k8s.io/kube-scheduler:v1.35.2'}}"
		s.bump("v1.13.6", "v1.36.2")
		s.await("the second API server", func(state *clusterstate.State) bool {
			return state.Upgrade != nil && statetest.Alone(state).Component != nil && statetest.Alone(state).Component.Machine == "cp-2"
		})
		s.hosts[0].process.kill("to be replaced")
		s.commit("")
		s.awaitUpgraded()
	}, startingAt("v1.13.6", "v1.35.2"))
}

func TestKubernetesUpgrade_PinnedComponentHoldsAPIServers(t *testing.T) {
	t.Parallel()
	for component, c := range map[string]struct{ patch, pinned string }{
		"kube-controller-manager": {"cluster: {controllerManager: {image: 'registry.k8s.io/kube-controller-manager:%s'}}", "v1.34.1"},
		"kube-scheduler":          {"cluster: {scheduler: {image: 'registry.k8s.io/kube-scheduler:%s'}}", "v1.34.1"},
		"kube-proxy":              {"cluster: {proxy: {image: 'registry.k8s.io/kube-proxy:%s'}}", "v1.32.1"},
		"kubelet":                 {"machine: {kubelet: {image: 'ghcr.io/siderolabs/kubelet:%s'}}", "v1.32.1"},
	} {
		t.Run(component, func(t *testing.T) {
			pin := func(s *scenario, version string) {
				s.fleet.bad["clusters/prod/controlplane.yaml"] = fmt.Sprintf(c.patch, version)
			}
			play(t, 1, 0, func(s *scenario) {
				s.bump("v1.13.6", "v1.36.2")
				time.Sleep(5 * time.Minute)
				require.Empty(s.t, s.calls("set-image"))
				s.awaitCluster("^VersionGap: .*" + component + " on cp-1 is at " + c.pinned + ", too old for Kubernetes v1.36.2; raise it to a v1.35 release")
				pin(s, "v1.35.2")
				s.push("the remedy")
				s.awaitReady()
				require.Equal(s.t, "v1.36.2/v1.35.2", s.each(releasesOf(render.APIServer, render.Component(component))))
			}, startingAt("v1.13.6", "v1.35.2"), func(s *scenario) { pin(s, c.pinned) })
		})
	}
}

func TestKubernetesUpgrade_RevertKeepsAPIServerThatServed(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.breakImage("kube-scheduler:v1.36.2", model.ImageNeverReady)
		s.bump("v1.13.6", "v1.36.2")
		s.awaitCluster("^UpgradeStopped: .*kube-scheduler")
		s.bump("v1.13.6", "v1.35.2")
		s.awaitReady()
		require.Equal(s.t, "v1.36.2/v1.35.2", s.each(releasesOf(render.APIServer, render.Scheduler)))
	}, startingAt("v1.13.6", "v1.35.2"))
}

func TestKubernetesUpgrade_BrokenAPIServerKeepsItsClients(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.breakImage("kube-apiserver:v1.36.2", model.ImageNeverReady)
		s.bump("v1.13.6", "v1.36.2")
		s.awaitCluster("^UpgradeStopped: ")
		require.Equal(s.t, "v1.35.2/v1.35.2", s.each(releasesOf(render.ControllerManager, render.Kubelet)))
		s.bump("v1.13.6", "v1.35.2")
		s.awaitReady()
		require.Equal(s.t, "v1.35.2/v1.35.2", s.each(releasesOf(render.APIServer, render.Scheduler)))
	}, startingAt("v1.13.6", "v1.35.2"))
}

func TestKubernetesUpgrade_BrokenKubeletStopsAtOneMachine(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.breakImage("kubelet:v1.36.3", model.ImageNeverReady)
		s.bump("v1.13.6", "v1.36.3")
		s.awaitCluster("^UpgradeStopped: ")
		require.Equal(s.t, "v1.36.3 v1.36.2 v1.36.2 v1.36.2", s.each(releasesOf(render.Kubelet)))
		s.bump("v1.13.6", "v1.36.2")
		s.awaitReady()
		require.Equal(s.t, "v1.36.2 v1.36.2 v1.36.2 v1.36.2", s.each(releasesOf(render.Kubelet)))
	})
}

func TestKubernetesUpgrade_PullsForTheFirstMachineFirst(t *testing.T) {
	t.Parallel()
	const pull = 4 * time.Minute
	pulled := func(m *model.Machine) string { return fmt.Sprint(m.HasImage("registry.k8s.io/kube-apiserver:v1.36.3")) }
	play(t, 3, 0, func(s *scenario) {
		s.each(func(m *model.Machine) string { m.Delays[model.DelayPull] = pull; return "" })
		s.bump("v1.13.6", "v1.36.3")
		s.sleep(pull * 3 / 2)
		require.Equal(s.t, 1, strings.Count(s.each(pulled), "true"), "the other pulls would slow the first step down")
		s.sleep(pull)
		require.Equal(s.t, "true true true", s.each(pulled), "the others pull while the first machine changes")
		s.awaitUpgraded()
	})
}
