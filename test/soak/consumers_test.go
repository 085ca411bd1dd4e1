package soak

import (
	"fmt"
	"testing"

	"github.com/siderolabs/crypto/x509"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/support/fleettest"
)

func TestRollout_NewRootCertificateReachesContainerd(t *testing.T) {
	t.Parallel()
	authority, err := x509.NewSelfSignedCertificateAuthority()
	require.NoError(t, err)
	root := string(authority.CrtPEM)
	play(t, 1, 0, func(s *scenario) {
		s.commitFile("controlplane.yaml", fmt.Sprintf("{apiVersion: v1alpha1, kind: TrustedRootsConfig, name: office, certificates: %q}\n", root))
		s.requireResult(clusterstate.ResultSuccess)
		require.True(s.t, s.machine("cp-1").ContainerdTrusts(root))

		s.pushLive()
		s.requireResult(clusterstate.ResultSuccess)
		require.Equal(s.t, []string{"cp-1"}, s.calls("reboot"), "only the change of the roots needs a reboot")
	}, unreported)
}

func TestRollout_NewNodeAddressReachesTheAPIServer(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.commitFile("firewall.yaml", fleettest.PortRule("0.0.0.0/0", fleettest.KubeletPort))
		s.requireResult(clusterstate.ResultSuccess)
		base, _ := schema.Load(s.fleet.tree(), []string{"."})
		s.commitFile("private.yaml", s.cluster.nodeIPPatch(machineNetwork))
		require.Contains(s.t, fmt.Sprint(s.planOffline(base).Clusters[0].Notes), "a control plane reboots if")
		s.requireResult(clusterstate.ResultSuccess)
		require.True(s.t, s.machine("cp-1").AdvertisesNodeAddress())
	}, onTwoNetworks, unreported)
}
