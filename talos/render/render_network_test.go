package render

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

func TestRender_NetworkOnEveryContract(t *testing.T) {
	for minor := 3; minor <= talosrelease.NewestContract.Minor; minor++ { // Older contracts need a bundle with an AES-CBC key.
		t.Run(fmt.Sprint(minor), func(t *testing.T) {
			cluster, controlPlane, worker := clusterOn114(fmt.Sprintf("v1.%d", minor)), testMachine("cp-1"), testMachine("w-1")
			worker.Spec.Role = schema.RoleWorker
			cluster.Spec.Network.CNI = "none"
			unset, workerBefore := renderMachine(t, cluster, controlPlane, Options{}), renderMachine(t, cluster, worker, Options{})
			require.Nil(t, unset.Config.K8sFlannelCNIConfig())
			require.True(t, KubeProxyEnabled(unset.Config))

			cluster.Spec.Network.KubeProxy = new(true)
			require.Equal(t, unset.Bytes, renderMachine(t, cluster, controlPlane, Options{}).Bytes)

			cluster.Spec.Network.KubeProxy = new(false)
			disabled := renderMachine(t, cluster, controlPlane, Options{})
			require.False(t, KubeProxyEnabled(disabled.Config))
			require.Empty(t, disabled.Desired.Proxy)
			require.Equal(t, workerBefore.Bytes, renderMachine(t, cluster, worker, Options{}).Bytes)
		})
	}
}

func TestRender_RefusesPatchesAgainstKubeProxy(t *testing.T) {
	for _, c := range []struct {
		kubeProxy      bool
		document, want string
	}{
		{true, "KubeProxyConfig\nenabled: false", "a patch disables kube-proxy"},
		{false, "KubeProxyConfig\nenabled: true", "a patch enables kube-proxy"},
		{false, "KubeProxyConfig\n$patch: delete", "a patch enables kube-proxy"},
		{false, "KubeFlannelCNIConfig\nbackendType: vxlan", "a patch enables Flannel"},
	} {
		cluster, machine := clusterOn114("v1.14"), testMachine("cp-1")
		cluster.Spec.Network = schema.NetworkSpec{CNI: "none", KubeProxy: &c.kubeProxy}
		_, err := Render(cluster, machine, testBundle(), withDocument(machine, c.document))
		require.ErrorContains(t, err, c.want)
	}
}
