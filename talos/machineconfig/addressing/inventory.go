package addressing

import (
	"net/netip"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/resources/network"

	"ichor.maesh.dev/internal/helper/xslices"
)

// Observed returns those of a running machine's addresses that its services can use, in the same order.
func (s Settings) Observed(reported []Address) []Address {
	usable := xslices.Filter(reported, s.usable)
	for n, a := range usable {
		if i := slices.IndexFunc(s.static, func(static Address) bool { return static.Within == a.Within }); i >= 0 {
			usable[n].reach = s.static[i].reach
		}
	}
	return usable
}

// usable omits the addresses of Talos's own tunnels too, because no firewall filters those.
func (s Settings) usable(a Address) bool {
	ip := a.IP()
	tunnel := network.IsULA(ip, network.ULAKubeSpan) || network.IsULA(ip, network.ULASideroLink)
	return !tunnel && !ip.IsLinkLocalUnicast() && !s.IsVirtual(ip) && !s.InKubernetes(ip)
}

// Endpoint is the address at which Ichor reaches a machine.
type Endpoint struct {
	// IP is not valid if the endpoint is a name, or is known to be none of the machine's addresses.
	IP netip.Addr
	// Own is set if there is evidence that it is on one of the machine's links.
	Own bool
	// InCloud is set on a cloud platform, where a public address usually comes with a private one.
	InCloud bool
	// Foreign is set if the cluster's files show that its machines meet on another network.
	Foreign bool
}

// Declared returns what the files show of a machine's addresses. The endpoint stands for the address
// from DHCP only if nothing suggests a second network, because it may belong to a VPN or to NAT.
func (s Settings) Declared(endpoint Endpoint) []Address {
	found := xslices.Filter(s.static, s.usable)
	at := At(endpoint.IP)
	unlisted := endpoint.IP.IsValid() && !slices.ContainsFunc(found, func(a Address) bool { return a.Within == at.Within })
	isLease := unlisted && s.isLease(endpoint)
	if isLease || unlisted && at.scope() == mesh {
		found = append(found, at)
	}
	slices.SortFunc(found, func(a, b Address) int { return a.IP().Compare(b.IP()) })
	for _, selection := range []Selection{s.Kubelet, s.EtcdAdvertised, s.EtcdListening} {
		found = append(found, selection.unmatched(found)...)
	}
	if s.leased && !isLease && len(s.services) > 0 {
		found = append(found, unknownLike(s.services[0]))
	}
	for _, family := range slices.Concat(s.pods, s.services) {
		if unknown := unknownLike(family); !slices.ContainsFunc(found, unknown.sameFamily) {
			found = append(found, unknown)
		}
	}
	return found
}

// SharedNetworks returns the networks on which each of some running machines has a link. It skips
// a machine without addresses.
func SharedNetworks(machines [][]Address) (shared []netip.Prefix) {
	running := 0
	members := map[netip.Prefix]int{}
	for _, addresses := range machines {
		if len(addresses) > 0 {
			running++
		}
		for network := range networksOf(addresses) {
			members[network]++
		}
	}
	for network, count := range members {
		if count == running {
			shared = append(shared, network)
		}
	}
	slices.SortFunc(shared, netip.Prefix.Compare)
	return shared
}

func networksOf(addresses []Address) map[netip.Prefix]bool {
	networks := map[netip.Prefix]bool{}
	for _, a := range addresses {
		if a.Network.IsValid() && !a.Network.IsSingleIP() {
			networks[a.Network] = true
		}
	}
	return networks
}

// MayBeOn adds an unknown address to the declared ones if they lack one of the networks, on which
// the machine may have a lease.
func MayBeOn(declared []Address, networks []netip.Prefix) []Address {
	for _, network := range networks {
		if !slices.ContainsFunc(declared, func(a Address) bool { return a.Within.Overlaps(network) }) {
			declared = append(declared, unknownLike(network))
		}
	}
	return declared
}

// isLease reports whether an endpoint that is no static address is the one from DHCP.
func (s Settings) isLease(endpoint Endpoint) bool {
	a := At(endpoint.IP)
	switch {
	case a.scope() == mesh:
		return false
	case endpoint.Own || s.Selects(endpoint.IP):
		return true
	case endpoint.Foreign, endpoint.InCloud && a.scope() == public:
		return false
	}
	// Any address or subnet in the config shows a second network.
	sameFamily := func(subnet netip.Prefix) bool { return a.sameFamily(Address{Within: subnet}) }
	return !slices.ContainsFunc(s.static, a.sameFamily) && !slices.ContainsFunc(s.networks(), sameFamily)
}

// unmatched returns an unknown address in each subnet, for the families in which the selection matches no address.
func (s Selection) unmatched(addresses []Address) (unknown []Address) {
	selected := s.Filter(addresses)
	for _, subnet := range s.networks() {
		if a := (Address{Within: subnet}); !slices.ContainsFunc(selected, a.sameFamily) {
			unknown = append(unknown, a)
		}
	}
	return unknown
}
