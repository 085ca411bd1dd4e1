package acceptance

import (
	"slices"
	"strings"
	"testing"

	machineconfig "github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

const withoutFlannel, withoutKubeProxy = "  network: {cni: none}\n", "  network: {cni: none, kubeProxy: false}\n"

// standInCilium has the settings of a Cilium that replaces kube-proxy.
func standInCilium(cni string) string {
	return "{apiVersion: v1, kind: ConfigMap, metadata: {name: cilium-config, namespace: kube-system}, data: {kube-proxy-replacement: 'true'}}\n---\n" +
		strings.Replace(cni, "{name: agent,", "{name: agent, env: [{name: KUBERNETES_SERVICE_HOST, value: localhost}],", 1)
}

func needsCilium(c *cluster) string {
	if !slices.ContainsFunc(c.cni.objects, func(o *unstructured.Unstructured) bool {
		mode, _, _ := unstructured.NestedString(o.Object, "data", "kube-proxy-replacement")
		return o.GetName() == "cilium-config" && mode == "true"
	}) {
		return "CNI_MANIFEST is not Cilium with kubeProxyReplacement=true"
	}
	return ""
}

func (c *cluster) switchKubeProxy(t *testing.T) {
	boots := c.bootIDs(t)
	if c.simulated() && !c.hasKubeProxy(t) { // With the real API server, only a manifest sync creates it.
		c.setKubeProxy(t, false)
		c.setKubeProxy(t, true)
	}
	require.True(t, c.hasKubeProxy(t))
	c.setKubeProxy(t, false)
	c.setKubeProxy(t, true)
	require.Equal(t, boots, c.bootIDs(t), "no machine reboots")
}

func (c *cluster) setKubeProxy(t *testing.T, enabled bool) {
	const file = clusterDir + "cluster.yaml"
	from, to, subject := withoutFlannel, withoutKubeProxy, "Remove kube-proxy"
	if enabled {
		from, to, subject = to, from, "Run kube-proxy again"
	}
	c.write(t, file, strings.Replace(c.read(t, file), from, to, 1))
	c.push(t, subject)
	c.awaitReady(t)
	require.Equal(t, enabled, c.hasKubeProxy(t), "whether the DaemonSet exists")
	for _, m := range c.controlPlanes() {
		for _, id := range []string{config.ActiveID, config.PersistentID} {
			has, err := m.has(call(t), id, func(p machineconfig.Provider) bool { return p.K8sProxyConfig().Enabled() })
			require.NoError(t, err)
			require.Equal(t, enabled, has, "whether config %q of %s enables kube-proxy", id, m.name)
		}
	}
}

func (c *cluster) hasKubeProxy(t *testing.T) bool {
	_, err := c.machines[0].kube.AppsV1().DaemonSets(metav1.NamespaceSystem).Get(call(t), "kube-proxy", metav1.GetOptions{})
	if !apierrors.IsNotFound(err) {
		require.NoError(t, err)
	}
	return err == nil
}
