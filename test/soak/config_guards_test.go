package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/test/model"
)

func TestRegistryCredentials_RebootBeforeTalos114(t *testing.T) {
	t.Parallel()
	const credentials = "machine: {registries: {config: {example.com: {auth: {username: ci}}}}}"
	for version, reboots := range map[string]int{"v1.13.6": 1, "v1.14.1": 0} {
		t.Run(version, func(t *testing.T) {
			play(t, 1, 0, func(s *scenario) {
				s.commit(credentials)
				s.awaitReady()
				require.NotEmpty(s.t, s.having("username"))
				require.Len(s.t, s.calls("reboot"), reboots)
				s.cluster.live++
				s.commit(credentials + "\ncluster: {apiServer: {certSANs: [example.com]}}")
				s.awaitReady()
				require.Len(s.t, s.calls("reboot"), reboots, "the credentials were applied already")
			}, startingAt(version, "v1.36.2"), func(s *scenario) { s.cluster.contract = "v1.13" })
		})
	}
}

const withoutProxyImage = "cluster: {proxy: {$patch: delete}}"

func TestDeletedImage_IsNotApplied(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.commit(withoutProxyImage)
		time.Sleep(5 * time.Minute)
		require.Equal(s.t, "v1.33.4", s.each(releasesOf(render.Proxy)))
		require.NotNil(s.t, s.state().Revision.Refused)
	}, startingAt("v1.13.6", "v1.33.4"))
}

func TestDeletedImage_ExistingFleetKeepsWorking(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.cluster.live++
		s.push("a live change")
		s.awaitReady()
		s.restoreFrom(nil)
		s.awaitOperation("op-2", clusterstate.OperationCompleted)
		s.awaitReady()

		// The patch has reached Git before this agent, but not the machine.
		s.locked(func() {
			s.patchByHand(s.machine("cp-1"), "cluster: {proxy: {image: 'registry.k8s.io/kube-proxy:v1.33.4'}}")
		})
		time.Sleep(5 * time.Minute)
		require.Equal(s.t, "v1.33.4", s.each(func(m *model.Machine) string { return imagename.ReleaseOf(m.Active.Images.Proxy) }))
		s.awaitStatus("cp-1", "^ChangeRefused: .*kube-proxy has no image")
	}, withBackups, startingAt("v1.13.6", "v1.33.4"), func(s *scenario) { s.fleet.bad["clusters/prod/controlplane.yaml"] = withoutProxyImage })
}
