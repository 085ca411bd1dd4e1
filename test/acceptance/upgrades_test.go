package acceptance

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/version"
)

func (c *cluster) setVersion(t *testing.T, field, value string) {
	line := regexp.MustCompile(`(?m)^  ` + field + `: .*$`)
	c.write(t, clusterDir+"cluster.yaml", line.ReplaceAllLiteralString(c.read(t, clusterDir+"cluster.yaml"), "  "+field+": "+value))
}

// validateUpgrades has Ichor reject an unsupported target before any machine is changed.
func (c *cluster) validateUpgrades(t *testing.T, chosen []step) {
	original := c.read(t, clusterDir+"cluster.yaml")
	for _, s := range chosen {
		switch s.name {
		case "talos-upgrade":
			c.setVersion(t, "talosVersion", c.talosUpgrade)
		case "kubernetes-upgrade":
			c.setVersion(t, "kubernetesVersion", c.kubernetesUpgrade)
		default:
			continue
		}
		c.ichor(t, "validate", "fleet")
	}
	c.write(t, clusterDir+"cluster.yaml", original)
}

func (c *cluster) upgradeTalos(t *testing.T) {
	c.watchAvailability(t)
	before := c.bootIDs(t)
	c.setVersion(t, "talosVersion", c.talosUpgrade)
	c.push(t, "Upgrade Talos")
	c.awaitReady(t)
	for _, m := range c.machines {
		reply, err := m.talos(t).Version(call(t))
		require.NoError(t, err, m.name)
		require.Equal(t, c.talosUpgrade, reply.GetMessages()[0].GetVersion().GetTag(), m.name)
		require.NotEqual(t, before[m.name], m.bootID(t), "%s must have rebooted", m.name)
	}
}

func (c *cluster) upgradeKubernetes(t *testing.T) {
	c.watchAvailability(t)
	c.watchEndpoint(t)
	boots := c.bootIDs(t)
	c.setVersion(t, "kubernetesVersion", c.kubernetesUpgrade)
	c.push(t, "Upgrade Kubernetes")
	c.awaitReady(t)
	api := c.machines[0].kube
	for _, m := range c.machines {
		node, err := api.CoreV1().Nodes().Get(call(t), m.name, metav1.GetOptions{})
		require.NoError(t, err)
		require.Equal(t, c.kubernetesUpgrade, node.Status.NodeInfo.KubeletVersion, m.name)
	}
	for _, m := range c.controlPlanes() {
		var server version.Info
		body, err := m.kube.Discovery().RESTClient().Get().AbsPath("/version").DoRaw(call(t))
		require.NoError(t, err)
		require.NoError(t, json.Unmarshal(body, &server))
		require.Equal(t, c.kubernetesUpgrade, server.GitVersion, m.name)
		for _, component := range []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler"} {
			pod, err := api.CoreV1().Pods(metav1.NamespaceSystem).Get(call(t), component+"-"+m.name, metav1.GetOptions{})
			require.NoError(t, err)
			require.True(t, strings.Contains(pod.Spec.Containers[0].Image, ":"+c.kubernetesUpgrade), "%s runs %s", pod.Name, pod.Spec.Containers[0].Image)
		}
	}
	require.Equal(t, boots, c.bootIDs(t), "no machine reboots")
}

func (c *cluster) migrate(t *testing.T) {
	c.watchAvailability(t)
	c.watchEndpoint(t)
	boots, migrated := c.bootIDs(t), mentions("kind: KubeletConfig")
	for _, m := range c.machines {
		require.NoError(t, m.lacks(call(t), migrated), "the cluster must start at the older contract")
	}
	c.ichor(t, "migrate", clusterName, "--contract", "v1.14", "--fleet", "fleet")
	c.push(t, "Migrate to contract v1.14")
	c.awaitReady(t)
	for _, m := range c.machines {
		require.NoError(t, m.stores(call(t), migrated))
	}
	require.Equal(t, boots, c.bootIDs(t), "no machine reboots")
}
