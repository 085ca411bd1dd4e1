package core

import "cmp"

// ClusterEndpoint returns the URL of the Kubernetes API in the rendered configs.
func ClusterEndpoint(in *Input) string {
	return cmp.Or(in.RenderedEndpoint, in.Cluster.Object.Spec.Endpoint)
}

// EndpointName is ClusterEndpoint for a message. It omits the URL of a patch, which may be encrypted.
func EndpointName(in *Input) string {
	if ClusterEndpoint(in) != in.Cluster.Object.Spec.Endpoint {
		return "that a patch sets"
	}
	return in.Cluster.Object.Spec.Endpoint
}

// ActiveEndpoint returns the cluster endpoint in a machine's active config, or the one in Git if that is not known.
func ActiveEndpoint(in *Input, seen Seen) string {
	if seen.Active == nil || seen.Active.K8sClusterConfig() == nil || seen.Active.K8sClusterConfig().ClusterEndpoint() == nil {
		return ClusterEndpoint(in)
	}
	return seen.Active.K8sClusterConfig().ClusterEndpoint().String()
}

// MovesEndpoint reports whether Git has another cluster endpoint than a machine's active config.
func MovesEndpoint(in *Input, name string) bool {
	return ActiveEndpoint(in, in.Seen[name]) != ClusterEndpoint(in)
}
