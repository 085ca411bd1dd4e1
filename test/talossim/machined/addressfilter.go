package machined

import (
	"net/netip"
	"slices"

	"ichor.maesh.dev/test/support/firewall"
)

// addresses returns the machine's address on each link.
func (m *Machine) addresses() firewall.Links {
	if m.cfg.SecondAddress.IsValid() {
		return firewall.Links{m.cfg.Address, m.cfg.SecondAddress}
	}
	return firewall.Links{m.cfg.Address}
}

// addressUsable reports whether etcd and the kubelet may use the machine's address. Talos ignores
// addresses in the pod and service networks.
func (m *Machine) addressUsable() bool {
	c := m.conf.current()
	if c == nil || c.K8sNetworkConfig() == nil {
		return true
	}
	network := c.K8sNetworkConfig()
	return !slices.ContainsFunc(slices.Concat(network.PodCIDRs(), network.ServiceCIDRs()), func(p netip.Prefix) bool {
		return p.Contains(m.cfg.Address)
	})
}
