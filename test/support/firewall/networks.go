package firewall

import (
	"net/netip"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
)

// NetworkBits is the prefix length of every modelled and simulated link.
const NetworkBits = 24

// Links has a machine's address on each of its links. The first link has the default route.
type Links []netip.Addr

// in returns the addresses in the subnets, in Talos's order: by subnet, and then by address.
func (l Links) in(subnets []string) (found []netip.Addr) {
	sorted := slices.SortedFunc(slices.Values(l), netip.Addr.Compare)
	if len(subnets) == 0 {
		return sorted[:1]
	}
	for _, subnet := range subnets {
		prefix, _ := netip.ParsePrefix(subnet) // An exclusion selects nothing.
		for _, address := range sorted {
			if prefix.Contains(address) {
				found = append(found, address)
			}
		}
	}
	return found
}

// Etcd returns the addresses that etcd advertises (controllers/etcd/spec.go).
func (l Links) Etcd(p config.Provider) []netip.Addr {
	return l.in(p.EtcdMemberConfig().AdvertisedSubnets())
}

// Kubelet returns the Node's address, if one matches (controllers/k8s/nodeip.go).
func (l Links) Kubelet(p config.Provider) []netip.Addr {
	found := l.in(p.K8sNodeConfig().NodeIP().ValidSubnets())
	return found[:min(1, len(found))]
}

// source returns the address that the kernel picks for a destination. No service of Talos picks its own.
func (l Links) source(destination netip.Addr) netip.Addr {
	for _, address := range l {
		if netip.PrefixFrom(address, NetworkBits).Contains(destination) {
			return address
		}
	}
	return l[0]
}

// Connects reports whether one machine can open a connection to a service of another, which has the config.
func Connects(from, to Links, p config.Provider, port uint16) bool {
	destinations := to // Discovery lists all addresses, and a client of trustd tries each.
	switch {
	case p == nil || len(to) == 1:
	case port == constants.EtcdClientPort, port == constants.EtcdPeerPort:
		destinations = to.Etcd(p)
	case port == constants.KubeletPort:
		destinations = to.Kubelet(p)
	}
	return slices.ContainsFunc(destinations, func(address netip.Addr) bool { return Admits(p, from.source(address), port) })
}
