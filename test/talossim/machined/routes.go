package machined

import (
	"net/netip"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
)

// reachableAPIs returns the API servers that the machine's kubelet can use. Without KubePrism and
// discovery, a machine knows only the cluster endpoint.
func (m *Machine) reachableAPIs(p config.Provider) []netip.Addr {
	w := m.cfg.World
	endpoint, _ := netip.ParseAddr(p.K8sClusterConfig().ClusterEndpoint().Hostname()) // a name is not a virtual IP
	holder, isVIP := w.VIPs.Holder(endpoint)
	prism := p.K8sKubePrismConfig() != nil
	knowsAll := !isVIP || prism && len(p.DiscoveryServiceConfigs()) > 0
	return slices.DeleteFunc(w.Kubernetes.APIs(clusterID(p)), func(api netip.Addr) bool {
		direct := (knowsAll || prism && api == m.cfg.Address) && !blackholed(p, api, m.cfg.Address)
		throughVIP := api == holder && !blackholed(p, endpoint, m.cfg.Address)
		return !direct && !throughVIP || !w.Network.Reachable(m.cfg.Address, api)
	})
}

// ReachesAPI reports whether the machine has a route to a running API server.
func (m *Machine) ReachesAPI() bool {
	p := m.conf.current()
	return p != nil && p.Cluster() != nil && len(m.reachableAPIs(p)) > 0
}

// blackholed reports whether the config drops packets from a machine to another address.
func blackholed(p config.Provider, to, own netip.Addr) bool {
	for _, route := range p.NetworkBlackholeRouteConfigs() {
		if prefix, err := netip.ParsePrefix(route.Name()); err == nil && prefix.Contains(to) && to != own {
			return true
		}
	}
	return false
}
