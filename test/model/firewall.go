package model

import (
	"net/netip"

	"github.com/siderolabs/talos/pkg/machinery/constants"

	"ichor.maesh.dev/test/support/firewall"
)

// ClientAddress is the source of every [Client]'s connections.
const ClientAddress = "192.0.2.1"

// admitsClients reports whether the config's firewall lets a client connect to the Talos API.
func (c *Config) admitsClients() bool {
	return c == nil || firewall.Admits(c.Provider, netip.MustParseAddr(ClientAddress), constants.ApidPort)
}

// observable reports whether a client can connect, or still has a connection from earlier in this boot.
func (m *Machine) observable() bool { return m.Active.admitsClients() || m.bootConfig.admitsClients() }

// admits reports whether the machine's firewall lets another one open a connection.
func (m *Machine) admits(other *Machine, port uint16) bool {
	from := other.links()
	return len(from) == 0 || m.Active == nil || firewall.Connects(from, m.links(), m.Active.Provider, port)
}

// admitsToTrustd reports whether a control plane's firewall lets a worker ask for its certificate.
func (m *Machine) admitsToTrustd(worker *Machine) bool { return m.admits(worker, constants.TrustdPort) }

// ClosesAPIToPods reports whether a control plane's own pods cannot connect to its API server. Nothing masquerades their addresses.
func (m *Machine) ClosesAPIToPods() bool {
	if !m.ControlPlane() || m.Active == nil || m.Active.Provider == nil {
		return false
	}
	p := m.Active.Provider
	pod := p.K8sNetworkConfig().PodCIDRs()[0].Addr().Next().Next()
	return !firewall.Admits(p, pod, uint16(p.K8sAPIServerConfig().APIPort()))
}

// awaitsCertificate reports whether a worker has no Talos API, because the firewalls of the control planes have
// kept it from trustd since it booted. Its kubelet runs all the same.
func (m *Machine) awaitsCertificate() bool {
	if m.ControlPlane() || m.Active == nil || m.trust.fromTrustd != nil {
		return false
	}
	signs := func(cp *Machine) bool { return cp.ControlPlane() && cp.Active != nil }
	admits := func(cp *Machine) bool { return signs(cp) && cp.admitsToTrustd(m) }
	return m.Cluster.find(signs) != nil && m.Cluster.find(admits) == nil
}

// refusedByPeers reports whether firewalls keep a member from connecting to every other member that has a machine.
func (m *Machine) refusedByPeers() bool {
	isPeer := func(other *Machine) bool { return other != m && other.Etcd != nil && other.Etcd == m.Etcd }
	connects := func(other *Machine) bool { return isPeer(other) && m.exchangesRaftWith(other) }
	return m.Cluster.find(isPeer) != nil && m.Cluster.find(connects) == nil
}

// exchangesRaftWith needs only one open port, because a member both posts messages and fetches them as a stream.
func (m *Machine) exchangesRaftWith(other *Machine) bool {
	return m.admits(other, constants.EtcdPeerPort) || other.admits(m, constants.EtcdPeerPort)
}

// ClosesEtcd reports whether a member's firewall refuses another member's new connections.
func (m *Machine) ClosesEtcd() bool {
	return m.Etcd != nil && m.Cluster.find(func(other *Machine) bool {
		return other != m && other.Etcd == m.Etcd && !m.admits(other, constants.EtcdPeerPort)
	}) != nil
}
