package effect

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
)

// nodeKinds are the Kubernetes documents that do not reach the control plane's pods.
var nodeKinds = []string{
	"KubeletConfig", "KubeNodeConfig", "KubeCredentialProviderConfig", "KubePrismConfig", "KubeSpanConfig", "KubeSpanEndpointsConfig",
	"KubeInlineManifestConfig", "KubeExternalManifestConfig",
}

// MayRestartAPIServer reports whether a control plane's API server can restart with a change.
// Talos builds the pod from many settings, including the scheduler's, so this errs towards yes.
func MayRestartAPIServer(active, desired config.Provider) bool {
	inputs := field{controlPlane: true, read: controlPlaneSettings}
	return !maps.Equal(inputs.items(active), inputs.items(desired))
}

// ChangesControllerManager reports whether a change gives the controller manager other settings.
func ChangesControllerManager(active, desired config.Provider) bool {
	inputs := func(c config.Provider) string {
		m, n := c.K8sControllerManagerConfig(), c.K8sNetworkConfig()
		if m == nil || n == nil || !m.Enabled() {
			return ""
		}
		return fmt.Sprint(m.ExtraArgs(), m.Env(), n.PodCIDRs(), n.ServiceCIDRs(), n.NodeCIDRMaskSizeIPv4(), n.NodeCIDRMaskSizeIPv6())
	}
	return inputs(active) != "" && inputs(desired) != "" && inputs(active) != inputs(desired)
}

func controlPlaneSettings(c config.Provider) values {
	settings := values{"scheduler": c.K8sSchedulerConfig().Enabled(), "controllerManager": c.K8sControllerManagerConfig().Enabled()}
	if raw := c.RawV1Alpha1(); raw != nil && raw.ClusterConfig != nil {
		cluster := *raw.ClusterConfig
		cluster.EtcdConfig = nil // The API server outlasts a restart of etcd.
		settings["cluster"] = cluster
	}
	settings["etcdCAs"] = trustedEtcdCAs(c)
	for _, document := range c.Documents() {
		kind := document.Kind()
		if !strings.HasPrefix(kind, "Kube") || slices.Contains(nodeKinds, kind) {
			continue
		}
		if named, is := document.(interface{ Name() string }); is {
			kind += "/" + named.Name()
		}
		settings[kind] = document
	}
	return settings
}
