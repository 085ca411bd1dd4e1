package model

import (
	"net/netip"

	"github.com/siderolabs/talos/pkg/machinery/constants"

	"ichor.maesh.dev/internal/testing/firewall"
)

// ClientAddress is the source of every [Client]'s connections.
const ClientAddress = "192.0.2.1"

// admitsClients reports whether the config's firewall lets a client connect to the Talos API.
func (c *Config) admitsClients() bool {
	return c == nil || firewall.Admits(c.Provider, netip.MustParseAddr(ClientAddress), constants.ApidPort)
}

// observable reports whether a client can connect, or still has a connection from earlier in this boot.
func (m *Machine) observable() bool { return m.Active.admitsClients() || m.bootConfig.admitsClients() }

// admitsToTrustd reports whether a control plane's firewall lets a worker ask for its certificate.
func (m *Machine) admitsToTrustd(worker *Machine) bool {
	from, err := netip.ParseAddr(worker.IP)
	return err != nil || m.Active == nil || m.Active.Provider == nil || firewall.Admits(m.Active.Provider, from, constants.TrustdPort)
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
