package talossim_test

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/siderolabs/talos/pkg/machinery/api/common"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"github.com/siderolabs/talos/pkg/machinery/resources/etcd"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	runtimeres "github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"

	"ichor.maesh.dev/test/talossim"
)

const (
	live   = machineapi.ApplyConfigurationRequest_NO_REBOOT
	staged = machineapi.ApplyConfigurationRequest_STAGED
)

func runningBench(t *testing.T, first string, workers int) (*bench, *talossim.Node) {
	b := newBench(t, talossim.Options{First: first, ControlPlanes: 1, Workers: workers, TimeScale: 50})
	nodes := b.farm.Nodes()
	b.configure(nodes...)
	b.bootstrap(nodes[0])
	b.ready(nodes...)
	return b, nodes[0]
}

func (b *bench) patched(data []byte, patches ...string) []byte {
	b.t.Helper()
	for _, text := range patches {
		patch, err := configpatcher.LoadPatch([]byte(text))
		require.NoError(b.t, err)
		out, err := configpatcher.Apply(configpatcher.WithBytes(data), []configpatcher.Patch{patch})
		require.NoError(b.t, err)
		data, err = out.Bytes()
		require.NoError(b.t, err)
	}
	return data
}

// apply sends a machine its original config with the given patches.
func (b *bench) apply(n *talossim.Node, mode machineapi.ApplyConfigurationRequest_Mode, patches ...string) {
	b.t.Helper()
	data := b.patched(b.config(n.Role()), patches...)
	b.eventually("the config is accepted", func(ctx context.Context) error {
		_, err := b.admin(n).ApplyConfiguration(ctx, &machineapi.ApplyConfigurationRequest{Data: data, Mode: mode})
		return err
	})
}

// until waits for a condition that may fail to be read.
func (b *bench) until(what string, holds func(context.Context) (bool, error)) {
	b.t.Helper()
	b.eventually(what, func(ctx context.Context) error {
		ok, err := holds(ctx)
		if err == nil && !ok {
			err = fmt.Errorf("not within %s", patience)
		}
		return err
	})
}

func (b *bench) reboot(n *talossim.Node) {
	b.t.Helper()
	boots := n.Boots()
	require.NoError(b.t, b.admin(n).Reboot(b.t.Context()))
	require.True(b.t, poll(patience, func() bool { return n.Boots() > boots }))
}

func (b *bench) awaitContainer(n *talossim.Node, name string, holds func(corev1.ContainerStatus) bool) corev1.ContainerStatus {
	b.t.Helper()
	var status corev1.PodStatus
	id := "kube-system/" + name + "-" + b.nodename(n)
	b.until(id, func(ctx context.Context) (bool, error) {
		r, err := safe.StateGetByID[*k8s.StaticPodStatus](ctx, b.admin(n).COSI, id)
		if err != nil {
			return false, err
		}
		status = corev1.PodStatus{}
		require.NoError(b.t, runtime.DefaultUnstructuredConverter.FromUnstructured(r.TypedSpec().PodStatus, &status))
		return holds(status.ContainerStatuses[0]), nil
	})
	return status.ContainerStatuses[0]
}

// awaitEvent waits until a service's latest event contains text.
func (b *bench) awaitEvent(n *talossim.Node, id, text string) {
	b.t.Helper()
	b.until(id+": "+text, func(ctx context.Context) (bool, error) {
		service, err := b.service(ctx, n, id)
		events := service.GetEvents().GetEvents()
		return len(events) > 0 && strings.Contains(events[len(events)-1].GetMsg(), text), err
	})
}

func TestStaticPods_FollowTheConfig(t *testing.T) {
	b, n := runningBench(t, "127.0.76.141", 0)
	api := b.kubernetes(n)
	readyz := func(ctx context.Context) error {
		return api.Discovery().RESTClient().Get().AbsPath("/readyz").Do(ctx).Error()
	}
	pod := func(name string) *k8s.StaticPod {
		var r *k8s.StaticPod
		b.eventually(name, func(ctx context.Context) (err error) {
			r, err = safe.StateGetByID[*k8s.StaticPod](ctx, b.admin(n).COSI, name)
			return err
		})
		return r
	}
	old := b.awaitContainer(n, k8s.APIServerID, func(c corev1.ContainerStatus) bool { return c.Ready })
	scheduler := pod(k8s.SchedulerID).Metadata()

	b.apply(n, live, `cluster: {apiServer: {extraArgs: {event-ttl: 2h}}}`)
	next := b.awaitContainer(n, k8s.APIServerID, func(c corev1.ContainerStatus) bool { return c.Ready && c.ContainerID != old.ContainerID })
	require.False(t, next.State.Running.StartedAt.Time.Before(pod(k8s.APIServerID).Metadata().Updated().Truncate(time.Second)))
	require.Equal(t, []string{"--event-ttl=2h"}, n.APIServerArgs())
	require.Equal(t, scheduler, pod(k8s.SchedulerID).Metadata())
	b.eventually("the API server is ready", readyz)

	const badFlag = `{extraArgs: {no-such-flag: x}}`
	b.apply(n, live, fmt.Sprintf(`cluster: {apiServer: {extraArgs: {event-ttl: 2h}}, controllerManager: %s, scheduler: %[1]s}`, badFlag))
	hostname, err := b.hostname(t.Context(), n)
	require.NoError(t, err)
	for _, name := range []string{k8s.ControllerManagerID, k8s.SchedulerID} {
		crashed := b.awaitContainer(n, name, func(c corev1.ContainerStatus) bool { return c.RestartCount > 0 && c.State.Waiting != nil })
		require.Equal(t, "CrashLoopBackOff", crashed.State.Waiting.Reason)
		require.Contains(t, b.logs(n, "k8s.io", fmt.Sprintf("kube-system/%s-%s:%[1]s", name, hostname)), "no-such-flag")
	}
	// Without an API server, pod statuses freeze when the kubelet's cached authorization expires.
	b.apply(n, live, fmt.Sprintf(`cluster: {apiServer: %s, controllerManager: %[1]s, scheduler: %[1]s}`, badFlag))
	b.until("the API server rejects the flag", func(ctx context.Context) (bool, error) {
		stream, err := b.admin(n).Logs(ctx, "k8s.io", common.ContainerDriver_CRI, "kube-system/kube-apiserver-"+hostname+":kube-apiserver", false, 5)
		var text []byte
		for err == nil {
			var data *common.Data
			data, err = stream.Recv()
			text = append(text, data.GetBytes()...)
		}
		return strings.Contains(string(text), "no-such-flag"), nil
	})
	require.ErrorContains(t, readyz(t.Context()), "connection refused")

	repaired := time.Now()
	b.apply(n, live, `machine: {controlPlane: {scheduler: {disabled: true}}}`)
	b.until("the controller manager renews its lease", func(ctx context.Context) (bool, error) {
		lease, err := api.CoordinationV1().Leases(metav1.NamespaceSystem).Get(ctx, k8s.ControllerManagerID, metav1.GetOptions{})
		return err == nil && lease.Spec.AcquireTime.After(repaired) && lease.Spec.RenewTime.After(lease.Spec.AcquireTime.Time), err
	})
	b.ready(n)
	_, err = safe.StateGetByID[*k8s.StaticPod](t.Context(), b.admin(n).COSI, k8s.SchedulerID)
	require.ErrorContains(t, err, "doesn't exist")
}

// logs returns the last five lines of a log.
func (b *bench) logs(n *talossim.Node, namespace, id string) string {
	stream, err := b.admin(n).Logs(b.t.Context(), namespace, common.ContainerDriver_CRI, id, false, 5)
	require.NoError(b.t, err)
	reader, err := client.ReadStream(stream)
	require.NoError(b.t, err)
	text, err := io.ReadAll(reader)
	require.NoError(b.t, err)
	require.LessOrEqual(b.t, strings.Count(string(text), "\n"), 5)
	return string(text)
}

func TestServices_CrashLoopOnUnknownFlags(t *testing.T) {
	b, n := runningBench(t, "127.0.76.151", 0)
	const badEtcd = `cluster: {etcd: {extraArgs: {no-such-flag: x}}}`
	b.apply(n, live, badEtcd, `machine: {kubelet: {extraArgs: {no-such-flag: x}}}`)
	b.awaitEvent(n, "kubelet", "going to restart forever")
	require.Contains(t, b.logs(n, "system", "kubelet"), "no-such-flag")
	spec, err := safe.StateGetByID[*etcd.Spec](t.Context(), b.admin(n).COSI, etcd.SpecID)
	require.NoError(t, err)
	require.Contains(t, spec.TypedSpec().ExtraArgs, "no-such-flag")
	b.apply(n, live, badEtcd)
	b.ready(n) // etcd still runs with its old flags

	b.reboot(n)
	b.awaitEvent(n, "etcd", "going to restart forever")
	require.Contains(t, b.logs(n, "system", "etcd"), "no-such-flag")
	b.apply(n, live)
	corrected := time.Now()
	b.until("etcd crashes again with its old flags", func(ctx context.Context) (bool, error) {
		service, err := b.service(ctx, n, "etcd")
		events := service.GetEvents().GetEvents()
		return service.GetState() == "Waiting" && events[len(events)-2].GetTs().AsTime().After(corrected), err
	})
	b.reboot(n)
	b.ready(n)
}

func TestUserFiles_PauseTheBoot(t *testing.T) {
	b, n := runningBench(t, "127.0.76.161", 0)
	for _, file := range []string{`{path: /etc/x, op: create}`, `{path: /var/x, op: append}`, `{path: /var/x, op: write}`} {
		b.apply(n, staged, `machine: {files: [`+file+`]}`)
		b.reboot(n)
		b.awaitEvent(n, "kubelet", `Waiting for service "cri"`)
		b.until("the machine is booting", func(ctx context.Context) (bool, error) {
			status, err := b.status(ctx, n)
			return err == nil && status.Stage == runtimeres.MachineStageBooting, err
		})
		_, err := b.service(t.Context(), n, "etcd")
		require.EqualError(t, err, "no service etcd", file)
	}
	b.apply(n, staged, `machine: {files: [{path: /var/x, op: create}, {path: /var/x, op: append},
  {path: /etc/cri/conf.d/20-customization.part, op: create}]}`)
	b.reboot(n)
	b.ready(n)
}

func TestRelease_FollowsTheInstalledImage(t *testing.T) {
	b := newBench(t, talossim.Options{First: "127.0.76.171", ControlPlanes: 1, TimeScale: 50})
	n, schematic := b.farm.Nodes()[0], strings.Repeat("ab", 32)
	runs := func() (found []string) {
		b.awaitEvent(n, "etcd", "Running pre state")
		version, err := b.admin(n).Version(t.Context())
		require.NoError(t, err)
		extensions, err := safe.StateListAll[*runtimeres.ExtensionStatus](t.Context(), b.admin(n).COSI)
		require.NoError(t, err)
		for e := range extensions.All() {
			found = append(found, e.TypedSpec().Metadata.Name, e.TypedSpec().Metadata.Version)
		}
		return append(found, version.GetMessages()[0].GetVersion().GetTag())
	}
	b.input.Options.InstallImage = "factory.example.com/installer/" + schematic + ":v1.13.2"
	b.configure(n)
	require.Equal(t, []string{"schematic", schematic, "v1.13.2"}, runs())
	b.apply(n, live, `machine: {install: {image: "example.com/installer:v1.13.3"}}`)
	b.reboot(n)
	require.Equal(t, []string{"schematic", schematic, "v1.13.2"}, runs())
	require.NoError(t, n.Upgrade("example.com/installer:v1.13.4"))
	require.Equal(t, []string{"v1.13.4"}, runs())
}

func TestEncryption_IsFixedUntilAWipe(t *testing.T) {
	b, n := runningBench(t, "127.0.76.191", 0)
	awaitVolume := func(phase block.VolumePhase, provider block.EncryptionProviderType) {
		t.Helper()
		b.until("EPHEMERAL is "+phase.String(), func(ctx context.Context) (bool, error) {
			r, err := safe.StateGetByID[*block.VolumeStatus](ctx, b.admin(n).COSI, "EPHEMERAL")
			return err == nil && r.TypedSpec().Phase == phase && r.TypedSpec().EncryptionProvider == provider, err
		})
	}
	b.apply(n, live, "apiVersion: v1alpha1\nkind: VolumeConfig\nname: EPHEMERAL\nencryption: {provider: luks2, keys: [{slot: 0, nodeID: {}}]}")
	awaitVolume(block.VolumePhaseReady, block.EncryptionProviderNone)
	b.reboot(n)
	require.False(t, poll(time.Second, n.KubeletUp), "the boot is blocked")
	awaitVolume(block.VolumePhaseLocated, block.EncryptionProviderNone)
	require.NoError(t, n.PowerOff())
	require.NoError(t, os.RemoveAll(filepath.Join(n.Dir(), "EPHEMERAL")))
	n.PowerOn()
	awaitVolume(block.VolumePhaseReady, block.EncryptionProviderLUKS2)

	// Talos enrolls a new key only after an old one has opened the volume.
	const volume = "apiVersion: v1alpha1\nkind: VolumeConfig\nname: EPHEMERAL\n"
	rebootWith := func(keys string) {
		b.apply(n, live, volume+"encryption: {provider: luks2, keys: ["+keys+"]}")
		b.reboot(n)
	}
	for _, keys := range []string{"{slot: 0, nodeID: {}}, {slot: 1, static: {passphrase: one}}", "{slot: 1, static: {passphrase: one}}"} {
		rebootWith(keys)
		require.True(t, poll(patience, n.KubeletUp), keys)
	}
	rebootWith("{slot: 1, static: {passphrase: two}}")
	require.False(t, poll(time.Second, n.KubeletUp), "no key opens the volume")
}

func TestLong_NodeRestriction_AppliesToWorkers(t *testing.T) {
	b, cp := runningBench(t, "127.0.76.181", 2)
	api, workers := b.kubernetes(cp), b.farm.Nodes()[1:]
	nodes := api.CoreV1().Nodes()
	await := func(name string, holds func(*corev1.Node) bool) {
		t.Helper()
		b.until(name, func(ctx context.Context) (bool, error) {
			node, err := nodes.Get(ctx, name, metav1.GetOptions{})
			return err == nil && holds(node), err
		})
	}
	const label = `machine: {nodeLabels: {pool: db}}`
	labelled := func(n *corev1.Node) bool { return n.Labels["pool"] == "db" }
	refused := []string{`machine: {nodeTaints: {db: NoSchedule}}`, `machine: {nodeLabels: {node-role.kubernetes.io/db: ""}}`}
	b.apply(cp, live, label, refused[0], refused[1])
	await(b.nodename(cp), labelled)

	names := []string{b.nodename(workers[0]), b.nodename(workers[1])}
	for i, worker := range workers {
		b.runPod(api, worker.Name(), names[i])
		b.apply(worker, live, label, refused[i], `machine: {kubelet: {extraConfig: {registerWithTaints: [{key: db, effect: NoSchedule}]}}}`)
		b.ready(worker)
		require.NoError(t, b.admin(worker).Shutdown(t.Context()))
	}
	for i, worker := range workers {
		require.True(t, poll(patience, func() bool { return !worker.Powered() }), "a failed drain still powers off")
		node, err := nodes.Get(t.Context(), names[i], metav1.GetOptions{})
		require.NoError(t, err)
		require.Zero(t, node.Spec, "neither tainted nor cordoned")
		require.False(t, labelled(node))
		_, err = api.CoreV1().Pods(metav1.NamespaceDefault).Get(t.Context(), worker.Name(), metav1.GetOptions{})
		require.NoError(t, err, "not drained")
	}

	// The update passes once a new registration, or an administrator, has set the refused field.
	require.NoError(t, nodes.Delete(t.Context(), names[0], metav1.DeleteOptions{}))
	patch := `{"metadata":{"labels":{"node-role.kubernetes.io/db":""}},"spec":{"taints":[{"key":"db","effect":"NoSchedule"}]}}`
	_, err := nodes.Patch(t.Context(), names[1], types.MergePatchType, []byte(patch), metav1.PatchOptions{})
	require.NoError(t, err)
	for i, worker := range workers {
		worker.PowerOn()
		await(names[i], func(n *corev1.Node) bool { return labelled(n) && len(n.Spec.Taints) == 1 })
	}
}
