package e2e

import (
	"context"
	"io"
	"net"
	"regexp"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/tier"
	"ichor.maesh.dev/test/talossim"
)

// newContainers starts a control plane and a worker in maintenance mode.
func newContainers(t *testing.T, version, first string) laptop {
	tier.Program(t, "talosctl")
	tier.Program(t, "ssh-keygen")
	t.Parallel()
	l := newLaptop(newWorldOf(t, talossim.Options{Platform: talossim.Container, TalosVersion: version, First: first, ControlPlanes: 1, Workers: 1}))
	l.run(0, "mkdir ~/.ssh; ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519")
	return l
}

// createInDocker does what 'talosctl cluster create' does: its configs have no install disk or installer,
// and its talosconfig names only a port that is published on the host.
func (l laptop) createInDocker(version, endpoint, host string) {
	t := l.t
	l.writeFile("secrets.yaml", string(l.plain))
	bundle, err := secrets.LoadBundle(l.path("secrets.yaml"))
	require.NoError(t, err)
	contract, err := config.ParseContractFromVersion(version)
	require.NoError(t, err)
	input, err := generate.NewInput("talos-default", "https://"+endpoint+":6443", "1.34.1", generate.WithSecretsBundle(bundle),
		generate.WithVersionContract(contract), generate.WithHostDNSForwardKubeDNSToHost(true),
		generate.WithAdditionalSubjectAltNames([]string{host}), generate.WithEndpointList([]string{publishPort(t, host, l.first+":50000")}))
	require.NoError(t, err)
	for name, role := range map[string]machine.Type{"cp-1": machine.TypeControlPlane, "w-1": machine.TypeWorker} {
		generated, err := input.Config(role)
		require.NoError(t, err)
		text, err := generated.EncodeString()
		require.NoError(t, err)
		l.writeFile(name+".yaml", text)
		await(t, "the first config", func(ctx context.Context) error {
			return l.talosctl(ctx, "apply-config", "--insecure", "-n", l.farm.Node(name).Address(), "-f", name+".yaml")
		})
	}
	talosconfig, err := input.Talosconfig()
	require.NoError(t, err)
	require.NoError(t, talosconfig.Save(l.path("talosconfig")))
	l.run(0, "cp talosconfig ~/.talos/config")
	l.bootstrapWithTalosctl()
}

// publishPort forwards a free port of host to target, and returns its address.
func publishPort(t *testing.T, host, target string) string {
	listener, err := net.Listen("tcp", host+":0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	pipe := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		_ = to.Close()
	}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", target)
			if err != nil {
				_ = client.Close()
				continue
			}
			go pipe(client, server)
			go pipe(server, client)
		}
	}()
	return listener.Addr().String()
}

func TestDocker_IsOnlyObservedAndBackedUp(t *testing.T) {
	// Contract v1.14 has another form of install settings.
	for version, network := range map[string]string{"v1.12.4": "127.0.181.1", "v1.14.1": "127.0.181.2"} {
		t.Run(version, func(t *testing.T) {
			l := newContainers(t, version, network+"1")
			l.createInDocker(version, l.first, network+"9")
			before := l.mutatingCalls()

			require.NotContains(t, l.run(0, quickStart(t, "docs/import.md#Import a running cluster")), "match no machine")
			require.Regexp(t, `(?s)Healthy: 2 of 2.*2 machines are in sync with Git.*Succeeded .* passed`, l.run(0, "cd fleet; ichor status"))
			require.Contains(t, l.run(0, "cd fleet; ichor validate --strict; ichor check; ichor backup verify; ichor plan --live"), "nothing would change")

			require.NoError(t, l.farm.Node("w-1").PowerOff())
			l.farm.Node("w-1").PowerOn()
			require.Contains(t, l.run(0, "cd fleet; until ichor status; do sleep 1; done"), "Healthy: 2 of 2", "the identity survives a restart")

			require.Regexp(t, `runs in a container.*--observe`, l.run(2, "ichor import cluster --talosconfig talosconfig --out managed"))
			require.Contains(t, l.run(1, "cd fleet; ichor restore --recover-cluster --dry-run"), "runs in a container")
			require.Contains(t, l.run(0, "cd fleet; sed -i '/mode: observe/d' clusters/*/cluster.yaml; git commit -qam manage; ichor apply --dry-run"), "runs in a container")
			require.Regexp(t, `runs in a container.*spec.mode`, l.run(1, "cd fleet; ichor apply --yes"))
			require.Contains(t, l.run(1, "cd fleet; ichor cluster shutdown talos-default --dry-run"), "runs in a container")
			require.Contains(t, l.run(0, "cd fleet; git revert --no-edit HEAD; ichor apply"), "sync: observed")
			require.Equal(t, before, l.mutatingCalls())
		})
	}
}

// Docker Desktop has no route to the containers. A worker that is off and an endpoint that nothing serves stand in for that.
func TestDocker_ThroughThePublishedPort(t *testing.T) {
	l := newContainers(t, "v1.13.6", "127.0.181.31")
	l.createInDocker("v1.13.6", "127.0.181.38", "127.0.181.39")
	require.NoError(t, l.farm.Node("w-1").PowerOff())
	const command = "ichor import cluster --talosconfig talosconfig --out fleet --observe --backup-to nas --save-config --commit "
	out := l.run(2, command)
	remedy := regexp.MustCompile(`--nodes 127\.0\.181\.39:\d+`).FindString(out)
	require.NotEmpty(t, remedy, out)
	require.Regexp(t, `(?s)Healthy: 1 of 1.*in sync with Git.*is intact`, l.run(0, command+remedy+"; cd fleet; ichor apply; ichor backup verify"))
}

func TestDocker_CannotBeInstalled(t *testing.T) {
	l := newContainers(t, "v1.12.4", "127.0.181.41")
	await(t, "maintenance mode", func(ctx context.Context) error {
		return l.talosctl(ctx, "get", "machinestatus", "--insecure", "-n", l.first)
	})
	command := "ichor init fleet --cluster lab --control-plane cp-1=" + l.first
	require.Regexp(t, `(?s)runs in a container.*--observe`, l.run(2, command))
	require.Contains(t, l.run(1, "ichor discover "+l.first), "runs in a container")
	require.Contains(t, l.run(1, command+","+l.farm.Node("cp-1").UUID()+"; cd fleet; ichor approve cp-1 --yes"), "runs in a container")
}
