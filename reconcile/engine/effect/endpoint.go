package effect

import "github.com/siderolabs/talos/pkg/machinery/config"

// ReplacedEndpoint returns the host of the cluster endpoint that a change replaces, or "".
func ReplacedEndpoint(active, desired config.Provider) string {
	host := endpointHost(active)
	if host == endpointHost(desired) {
		return ""
	}
	return host
}

func endpointHost(c config.Provider) string {
	cluster := c.K8sClusterConfig()
	if cluster == nil || cluster.ClusterEndpoint() == nil {
		return ""
	}
	return cluster.ClusterEndpoint().Hostname()
}
