package addressing

import (
	"net/netip"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/resources/network"
)

// Observed returns those of a running machine's addresses that its services can use, in the same order.
func (s Settings) Observed(reported []Address) []Address {
	usable := filter(reported, s.usable)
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
}

// Declared returns what the files show of a machine's addresses. The endpoint stands for the address
// from DHCP only if nothing suggests a second network, because it may belong to a VPN or to NAT.
func (s Settings) Declared(endpoint Endpoint) []Address {
	found := filter(s.static, s.usable)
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

// isLease reports whether an endpoint that is no static address is the one from DHCP.
func (s Settings) isLease(endpoint Endpoint) bool {
	a := At(endpoint.IP)
	switch {
	case a.scope() == mesh:
		return false
	case endpoint.Own || contains(s.networks(), endpoint.IP):
		return true
	case endpoint.InCloud && a.scope() == public:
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
