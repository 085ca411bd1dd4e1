package compare

import (
	"cmp"
	"net/netip"

	"ichor.maesh.dev/schema"
)

// Endpoint returns the cluster endpoint in the control planes' configs, which a patch may have set.
// It returns spec.endpoint unless they all have the same one.
func (c *Comparer) Endpoint() string {
	shared := ""
	for _, m := range c.fleet.MachinesOf(c.cluster.Metadata.Name) {
		if m.Spec.Role != schema.RoleControlPlane {
			continue
		}
		own := c.endpointOf(m)
		if own == c.cluster.Spec.Endpoint || shared != "" && own != shared {
			return c.cluster.Spec.Endpoint
		}
		shared = own
	}
	return cmp.Or(shared, c.cluster.Spec.Endpoint)
}

// endpointOf returns spec.endpoint if the machine's config cannot be rendered, or has none that clients can use.
func (c *Comparer) endpointOf(m *schema.TalosMachine) string {
	rendered, err := c.Render(m, nil, true)
	if err != nil || rendered.Config.K8sClusterConfig() == nil {
		return c.cluster.Spec.Endpoint
	}
	endpoint := rendered.Config.K8sClusterConfig().ClusterEndpoint()
	if endpoint == nil || isOwnLoopback(endpoint.Hostname(), m) {
		return c.cluster.Spec.Endpoint
	}
	return endpoint.String()
}

// isOwnLoopback reports whether only the machine itself reaches a host, as with KubePrism.
func isOwnLoopback(host string, m *schema.TalosMachine) bool {
	isLoopback := func(host string) bool {
		address, _ := netip.ParseAddr(host) // The zero address is no loopback.
		return host == "localhost" || address.IsLoopback()
	}
	return isLoopback(host) && !isLoopback(m.Spec.Host())
}
