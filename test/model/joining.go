package model

import (
	"net/netip"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/constants"
)

// knownControlPlanes returns the addresses at which a control plane looks for etcd (internal/pkg/etcd/endpoints.go):
// the cluster endpoint, static endpoints, what the API servers advertise, and with discovery every address of a control plane.
func (m *Machine) knownControlPlanes() (known []string) {
	if m.Active == nil || m.Active.Provider == nil {
		return nil
	}
	if _, err := netip.ParseAddr(m.Active.endpointHost); err == nil {
		known = append(known, m.Active.endpointHost)
	}
	if static := m.Active.Provider.StaticEndpointsConfig(); static != nil {
		for _, address := range static.Addresses() {
			known = append(known, address.String())
		}
	}
	discovers := m.discovers()
	// A control plane asks the cluster endpoint for the API servers.
	asksAPI := discovers || m.Cluster.EndpointServes("https://"+m.Active.endpointHost)
	for _, other := range m.Cluster.Machines {
		if discovers && other.ControlPlane() && other.Configured() {
			known = append(known, other.addresses()...)
		}
		if asksAPI && other.API.Running > 0 {
			known = append(known, other.API.advertised)
		}
	}
	slices.Sort(known)
	return slices.Compact(known)
}

func (m *Machine) discovers() bool {
	return m.Active.Provider == nil || len(m.Active.Provider.DiscoveryServiceConfigs()) > 0
}

// findsEtcdOf reports whether a machine knows an address on which a member listens.
func (m *Machine) findsEtcdOf(member *Machine) bool {
	if member.SecondIP == "" || len(member.bootConfig.etcdSubnets) == 0 {
		// It listens on its only address, or on all.
		return m.discovers() || slices.Contains(m.knownControlPlanes(), member.IP)
	}
	known := m.knownControlPlanes()
	return slices.ContainsFunc(member.links().Etcd(member.bootConfig.Provider), func(address netip.Addr) bool {
		return slices.Contains(known, address.String())
	})
}

// mayJoin reports whether a machine can ask a member to add it.
func (m *Machine) mayJoin(e *Etcd) bool {
	return m.Cluster.find(func(member *Machine) bool {
		return member.Etcd == e && m.findsEtcdOf(member) && member.admits(m, constants.EtcdClientPort) && m.exchangesRaftWith(member)
	}) != nil
}
