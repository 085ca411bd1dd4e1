//go:build !unit

package talos_test

import (
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/uplink"
	"ichor.maesh.dev/test/talossim"
)

func TestCheckTimeServers_NeedsOneAnswer(t *testing.T) {
	r, n := newMachine(t, "127.0.40.141", "v1.13.6", "v1.13")
	r.configure(n, r.render(n))
	r.awaitEmptyEtcd(n, "")
	for servers, want := range map[string]string{
		"dead-ntp.example.com, time.example.com": "",
		"dead-ntp.example.com":                   "none of its time servers answers",
	} {
		r.applyPatched(n, "machine: {time: {servers: ["+servers+"]}}")
		problem, err := r.session(n).CheckTimeServers(r.soon())
		require.NoError(t, err)
		require.Equal(t, want, problem)
	}
}

func TestCheckTimeServers_NeedsAnOperatorOnCurrentTalos(t *testing.T) {
	r, n := newMachine(t, "127.0.40.149", "v1.13.11", "v1.13")
	r.configure(n, r.render(n))
	r.awaitEmptyEtcd(n, "")
	for role, want := range map[secretbundle.Role]codes.Code{secretbundle.RoleReader: codes.PermissionDenied, secretbundle.RoleOperator: codes.OK} {
		session, err := r.client.Dial(r.soon(), r.target(n), role)
		require.NoError(t, err)
		_, err = session.CheckTimeServers(r.soon())
		require.Equal(t, want, status.Code(err), role)
		require.NoError(t, session.Close())
	}
}

func TestCheckRegistry_NamesWhatFails(t *testing.T) {
	r, n := newMachine(t, "127.0.40.142", "v1.13.6", "v1.13")
	r.configure(n, r.render(n))
	r.awaitEmptyEtcd(n, "")
	for patch, want := range map[string]struct{ registry, time string }{
		fleettest.NameServerPatch("10.0.1.53"):           {},
		fleettest.NameServerPatch(uplink.DeadNameServer): {"the lookup of the registry of its kubelet's image fails", "the lookup of its time servers fails"},
		fleettest.GatewayPatch(uplink.DeadGateway):       {"it cannot connect to the registry of its kubelet's image", "none of its time servers answers"},
	} {
		r.applyPatched(n, patch)
		problem, err := r.session(n).CheckRegistry(r.soon(), "ghcr.io/siderolabs/kubelet:v1.36.2")
		require.NoError(t, err)
		require.Equal(t, want.registry, problem)
		problem, err = r.session(n).CheckTimeServers(r.soon())
		require.NoError(t, err)
		require.Equal(t, want.time, problem)
	}
	require.Empty(t, n.Accepted("Pull"))
}

func (r *rig) applyPatched(n *talossim.Node, text string) {
	patch, err := configpatcher.LoadPatch([]byte(text))
	require.NoError(r.t, err)
	patched, err := configpatcher.Apply(configpatcher.WithBytes(r.render(n).Bytes), []configpatcher.Patch{patch})
	require.NoError(r.t, err)
	config, err := patched.Bytes()
	require.NoError(r.t, err)
	require.NoError(r.t, r.session(n).ApplyConfig(r.soon(), talos.ApplyRequest{Config: config, Mode: talos.ApplyNoReboot}))
}
