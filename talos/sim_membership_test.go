//go:build !unit

package talos_test

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/health"
	"ichor.maesh.dev/test/talossim"
	"ichor.maesh.dev/test/talossim/world"
)

func TestTalos115_BootstrapLeaveAndRecovery(t *testing.T) {
	r := startRig(t, talossim.Options{First: "127.0.41.211", ControlPlanes: 2, TimeScale: 100, TalosVersion: "v1.15.0"})
	spec, first, second := &r.cluster.Spec, r.farm.Nodes()[0], r.farm.Nodes()[1]
	spec.TalosVersion, spec.Contract, spec.KubernetesVersion = "v1.15.0", "v1.13", "v1.36.2"
	flag := map[string]any{"cluster": map[string]any{"apiServer": map[string]any{"extraArgs": map[string]any{"event-ttl": "2h"}}}}
	r.configure(first, r.render(first, flag))

	waiting := r.seen(first, "waits for a bootstrap", func(o talos.Observation) bool { return o.Stage == "running" && o.Etcd.Service == "Preparing" })
	require.NoError(t, r.session(first).Bootstrap(r.soon()))
	member := r.seen(first, "is healthy", func(o talos.Observation) bool { return o.Problem == "" && len(health.Check(o)) == 0 })
	before, _ := talos.ServiceNamed(waiting.Services, "etcd")
	after, _ := talos.ServiceNamed(member.Services, "etcd")
	require.NotZero(t, before.Loaded)
	require.NotEqual(t, before.Loaded, after.Loaded, "only that shows whether a bootstrap has arrived")

	r.configure(second, r.render(second))
	joined := r.seen(second, "is a voter", func(o talos.Observation) bool { return len(o.Etcd.Members) == 2 && o.Etcd.ServiceHealthy == fact.Yes })
	require.NotNil(t, joined.Etcd.Members)
	stream, err := r.session(first).EtcdSnapshot(r.soon())
	require.NoError(t, err)
	snapshot, err := io.ReadAll(stream)
	require.NoError(t, err)
	require.NoError(t, stream.Close())

	require.NoError(t, r.session(second).LeaveEtcd(r.soon()))
	left := r.seen(second, "has left", func(o talos.Observation) bool { return o.Etcd.Service == "Finished" && o.Etcd.Data == fact.No })
	require.ErrorContains(t, r.session(second).RecoverEtcd(r.soon()), "should be rebooted")

	require.NoError(t, first.PowerOff())
	require.NoError(t, r.session(second).Reboot(r.soon(), talos.RebootDefault))
	r.awaitEmptyEtcd(second, left.BootID)
	require.NoError(t, r.session(second).RecoverEtcd(r.soon()))
	failed := r.seen(second, "reports the failure", func(o talos.Observation) bool { return o.Etcd.Service == "Failed" })
	require.Contains(t, failed.Etcd.ServiceMessage, "no such file or directory")
	require.NoError(t, r.session(second).UploadSnapshot(r.soon(), bytes.NewReader(snapshot)))
	require.NoError(t, r.session(second).RecoverEtcd(r.soon()))
	recovered := r.seen(second, "has recovered", func(o talos.Observation) bool { return len(o.Etcd.Members) == 1 })
	require.True(t, recovered.Etcd.Members[0].Restored())
}

func TestTalos115_UpgradeWithSELinuxEnforcing(t *testing.T) {
	r := startRig(t, talossim.Options{First: "127.0.41.221", ControlPlanes: 1, TimeScale: 100, TalosVersion: "v1.15.0"})
	spec, n := &r.cluster.Spec, r.farm.Nodes()[0]
	spec.TalosVersion, spec.Contract, spec.Install.Image = "v1.15.0", "v1.11", installer
	spec.KubernetesVersion = "v1.34.1"
	r.farm.SetImage(":v1.15.0", world.Image{Schematic: strings.Repeat("e", 64), SchematicText: "customization: {extraKernelArgs: [enforcing=1]}"})
	r.configure(n, r.render(n))
	o := r.seen(n, "has booted", func(o talos.Observation) bool { return o.Etcd.Service == "Preparing" })
	require.Contains(t, o.Installation.Cmdline, "enforcing=1")
	require.Zero(t, r.install(n, "v1.15.1").ExitCode)
}
