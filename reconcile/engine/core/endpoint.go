package core

import "cmp"

// Endpoint returns the URL of the Kubernetes API, which a patch may have set.
func (c Cluster) Endpoint() string {
	return cmp.Or(c.RenderedEndpoint, c.Object.Spec.Endpoint)
}

// EndpointName is the cluster's endpoint for a message. It omits the URL of a patch, which may be encrypted.
func EndpointName(c Cluster) string {
	if c.Endpoint() != c.Object.Spec.Endpoint {
		return "that a patch sets"
	}
	return c.Object.Spec.Endpoint
}

// ActiveEndpoint returns the cluster endpoint in a machine's active config, or the one in Git if that is not known.
func ActiveEndpoint(in *Input, seen Seen) string {
	if seen.Active == nil || seen.Active.K8sClusterConfig() == nil || seen.Active.K8sClusterConfig().ClusterEndpoint() == nil {
		return in.Cluster.Endpoint()
	}
	return seen.Active.K8sClusterConfig().ClusterEndpoint().String()
}

// MovesEndpoint reports whether Git has another cluster endpoint than a machine's active config.
func MovesEndpoint(in *Input, name string) bool {
	return ActiveEndpoint(in, in.Seen[name]) != in.Cluster.Endpoint()
}

// IsEndpoint reports whether Git has a control plane's own address as the cluster endpoint, or as
// the one that a patch gives another machine.
func IsEndpoint(in *Input, name string) bool {
	if in.URLNames(in.Cluster.Endpoint(), name) {
		return true
	}
	for other, seen := range in.Seen {
		keepsEndpoint := seen.Active != nil && seen.Config.Wanted != "" && seen.Config.OldEndpoint == ""
		if other != name && keepsEndpoint && in.URLNames(ActiveEndpoint(in, seen), name) {
			return true
		}
	}
	return false
}
