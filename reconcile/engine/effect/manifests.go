package effect

import (
	"fmt"
	"maps"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// Proxy is the field of kube-proxy's settings.
const Proxy = "cluster.proxy"

// IsManifest reports whether a field defines bootstrap manifests.
func IsManifest(name string) bool { return fieldNamed(name).remedy == bySync }

// Synced reports whether a manifest sync with the given rollout.manifests policy brings a field of c
// into effect. It is false for a disabled or empty field, because a sync deletes nothing.
func Synced(policy string, c config.Provider, name string) bool {
	return c != nil && len(fieldNamed(name).items(c)) > 0 && selects(policy, c, name)
}

func selects(policy string, c config.Provider, name string) bool {
	if policy == schema.ManifestsNone || !IsManifest(name) {
		return false
	}
	switch name {
	case "cluster.inlineManifests", "cluster.extraManifests":
		return policy == schema.ManifestsAll
	case CNI:
		return policy == schema.ManifestsAll || legacyCNI(c).CNIName != constants.CustomCNI
	}
	return true
}

// ExpectsSync predicts for a plan whether a config change leads to a manifest sync. Only a node can
// render manifests, and the agent follows what it renders.
func ExpectsSync(policy string, active, desired config.Provider, talosVersion string) bool {
	if policy == schema.ManifestsNone || !active.Machine().Type().IsControlPlane() {
		return false
	}
	return sharedInputs(active, talosVersion) != sharedInputs(desired, talosVersion) || slices.ContainsFunc(fields, func(f field) bool {
		return (selects(policy, active, f.name) || selects(policy, desired, f.name)) && !maps.Equal(f.items(active), f.items(desired))
	})
}

// sharedInputs summarizes the settings that take effect live and also reach Talos's manifests.
func sharedInputs(c config.Provider, talosVersion string) string {
	inputs := []any{c.K8sTalosAPIAccessConfig() != nil, KubePrismPort(c)}
	if cluster := c.K8sClusterConfig(); cluster != nil && KubePrismPort(c) == 0 {
		inputs = append(inputs, cluster.ClusterEndpoint())
	}
	flannel, span := c.K8sFlannelCNIConfig(), c.NetworkKubeSpanConfig()
	if network := c.K8sNetworkConfig(); network != nil && (flannel != nil || c.K8sProxyConfig().Enabled()) {
		inputs = append(inputs, network.PodCIDRs())
	}
	if flannel != nil && !flannel.BackendMTU().IsPresent() && span != nil && span.Enabled() && talosrelease.AtLeast(talosVersion, "v1.14") {
		inputs = append(inputs, span.MTU())
	}
	return fmt.Sprintln(inputs...)
}

// KubePrismPort returns the port on which pods reach the API through their own node, or 0.
func KubePrismPort(c config.Provider) int {
	if prism := c.K8sKubePrismConfig(); prism != nil {
		return prism.Port()
	}
	return 0
}
