package talossim_test

import (
	"context"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/talossim"
)

func TestVIP_StaysWithCrashedAPIServerUntilKubeletRestarts(t *testing.T) {
	const vip = "127.0.201.10"
	b := newBench(t, talossim.Options{First: "127.0.201.1", ControlPlanes: 2, TimeScale: 50, LooseMembership: true})
	first, second := b.farm.Nodes()[0], b.farm.Nodes()[1]
	b.configure(first, second)
	b.bootstrap(first)
	b.ready(first, second)
	awaitHolder := func(n *talossim.Node) {
		b.until(n.Name()+" holds the VIP", func(context.Context) (bool, error) {
			holder, _ := b.farm.World().VIPs.Holder(netip.MustParseAddr(vip))
			return holder.String() == n.Address(), nil
		})
	}
	// The relay accepts connections, and closes them at once if the API server is down.
	awaitServed := func(want bool) {
		b.until("the VIP's state", func(context.Context) (bool, error) {
			conn, err := net.Dial("tcp", vip+":6443")
			if err != nil {
				return false, err
			}
			defer conn.Close()
			require.NoError(t, conn.SetReadDeadline(time.Now().Add(200*time.Millisecond)))
			_, err = conn.Read(make([]byte, 1))
			timeout, _ := err.(net.Error)
			return (timeout != nil && timeout.Timeout()) == want, nil
		})
	}
	patch := fleettest.VIPPatch(vip, "eth0")
	b.apply(first, live, patch)
	awaitHolder(first)
	b.apply(second, live, patch)
	awaitServed(true)

	b.apply(first, live, patch, "cluster: {apiServer: {extraArgs: {no-such-flag: x}}}")
	awaitServed(false)
	awaitHolder(first)

	_, err := b.admin(first).ServiceRestart(t.Context(), "kubelet")
	require.NoError(t, err)
	awaitHolder(second)
	awaitServed(true)
}

func TestLong_Node_NeedsCNIAndRoute(t *testing.T) {
	b := newBench(t, talossim.Options{First: "127.0.202.1", ControlPlanes: 1, Workers: 1, TimeScale: 50})
	b.patch = "cluster: {network: {cni: {name: none}}}"
	cp, worker := b.farm.Nodes()[0], b.farm.Nodes()[1]
	b.configure(cp, worker)
	b.bootstrap(cp)
	api, name := b.kubernetes(cp), b.nodename(worker)
	b.until("the kubelet is up", func(context.Context) (bool, error) { return worker.KubeletUp(), nil })
	require.Contains(t, b.nodeReady(api, name, corev1.ConditionFalse).Status.Conditions[0].Message, "cni plugin not initialized")

	var cni appsv1.DaemonSet
	require.NoError(t, yaml.Unmarshal([]byte(fleettest.CNIManifest), &cni))
	_, err := api.AppsV1().DaemonSets(cni.Namespace).Create(t.Context(), &cni, metav1.CreateOptions{})
	require.NoError(t, err)
	b.ready(cp, worker)

	b.apply(worker, live, fleettest.BlackholePatch(cp.Address()+"/32"))
	b.nodeReady(api, name, corev1.ConditionUnknown)
	stale, err := safe.StateGetByID[*k8s.NodeStatus](t.Context(), b.admin(worker).COSI, name)
	require.NoError(t, err)
	require.True(t, stale.TypedSpec().NodeReady, "Talos keeps the last value that it saw")
}

func TestUserVolume_FailureLeavesMachineReady(t *testing.T) {
	b, cp := runningBench(t, "127.0.203.1", 0)
	// EPHEMERAL has filled the system disk, and there is no other.
	b.apply(cp, live, fleettest.VolumePatch("data", "system_disk"), fleettest.VolumePatch("fast", `disk.transport == "nvme"`))
	for id, phase := range map[string]block.VolumePhase{"u-data": block.VolumePhaseFailed, "u-fast": block.VolumePhaseFailed} {
		b.until(id+" is "+phase.String(), func(ctx context.Context) (bool, error) {
			volume, err := safe.StateGetByID[*block.VolumeStatus](ctx, b.admin(cp).COSI, id)
			return err == nil && volume.TypedSpec().Phase == phase, err
		})
	}
	b.ready(cp)
}
