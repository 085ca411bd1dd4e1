// Package addressing finds the addresses that a machine's services use, as Talos selects them.
//
// A config selects the address at which a service is reached. Apart from Flannel, no client chooses its
// source address, so the kernel takes it from the route to that destination.
package addressing

import (
	"net/netip"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
)

// Address is one of a machine's addresses, as far as it is known.
type Address struct {
	// Within is the address itself if it is known, and otherwise a subnet that contains it.
	Within netip.Prefix
	// Link and Network are the name and the subnet of its link. They are zero if they are not known.
	Link    string
	Network netip.Prefix
	// External is set if no link has it, like a cloud's public address behind NAT.
	External bool
	// Withheld is set if no message may show it, because it is a guess or depends on an encrypted patch.
	Withheld bool

	reach reach
}

// reach is where the routes of a link lead.
type reach int

const (
	reachUnknown reach = iota
	reachLink
	reachSomeNetworks
	reachEverywhere
)

// The addresses of which only the family is known.
var (
	unknown4 = Address{Within: netip.PrefixFrom(netip.IPv4Unspecified(), 0)}
	unknown6 = Address{Within: netip.PrefixFrom(netip.IPv6Unspecified(), 0)}
)

// Unknown returns the addresses of a machine of which nothing is known.
func Unknown() []Address { return []Address{unknown4, unknown6} }

func unknownLike(family netip.Prefix) Address {
	if family.Addr().Is4() {
		return unknown4
	}
	return unknown6
}

// At returns a known address on an unknown link.
func At(ip netip.Addr) Address { return Address{Within: netip.PrefixFrom(ip, ip.BitLen())} }

// OnLink returns an address such as 10.0.0.11/24 on the named link.
func OnLink(link string, prefix netip.Prefix) Address {
	a := At(prefix.Addr())
	a.Link = link
	a.Network = prefix.Masked()
	return a
}

// Known reports whether the exact address is known.
func (a Address) Known() bool { return a.Within.IsSingleIP() }

// IsGuess reports whether the machine may lack the address, because no link is known to have it.
func (a Address) IsGuess() bool { return a.Withheld || a.Known() && !a.Network.IsValid() }

// IP returns the address, or the first one of the subnet that contains it.
func (a Address) IP() netip.Addr { return a.Within.Addr() }

func (a Address) anywhere() bool { return a.Within.Bits() == 0 }

func (a Address) sameFamily(b Address) bool { return a.IP().Is4() == b.IP().Is4() }

// scope groups the addresses that usually reach each other without NAT.
type scope int

const (
	public scope = iota
	private
	// mesh is the address space of VPNs such as Tailscale, which give a link no subnet and no default route.
	mesh
)

var (
	meshBlocks    = prefixes("100.64.0.0/10", "fd7a:115c:a1e0::/48")
	privateBlocks = prefixes("10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "127.0.0.0/8", "fc00::/7")
)

func prefixes(texts ...string) []netip.Prefix {
	return xslices.Map(texts, netip.MustParsePrefix)
}

func (a Address) scope() scope {
	switch {
	case contains(meshBlocks, a.IP()):
		return mesh
	case contains(privateBlocks, a.IP()):
		return private
	}
	return public
}

// PrivateBlock returns the reserved block that contains a subnet. It is not valid for a subnet with public addresses.
func PrivateBlock(subnet netip.Prefix) netip.Prefix {
	return xslices.First(slices.Concat(meshBlocks, privateBlocks), func(block netip.Prefix) bool {
		return Covers(block, subnet)
	})
}

// Covers reports whether outer contains all of inner.
func Covers(outer, inner netip.Prefix) bool {
	return outer.Bits() <= inner.Bits() && outer.Contains(inner.Addr())
}

func contains(subnets []netip.Prefix, ip netip.Addr) bool {
	return slices.ContainsFunc(subnets, func(subnet netip.Prefix) bool { return subnet.Contains(ip) })
}

// prefer returns the matching addresses, or all of them if none matches.
func prefer(addresses []Address, match func(Address) bool) []Address {
	if found := xslices.Filter(addresses, match); len(found) > 0 {
		return found
	}
	return addresses
}
