package addressing

import (
	"net/netip"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
)

// Destination is what decides the source of a connection to an address. It is equal for the machines of one network.
type Destination struct {
	// link is the smallest network of any machine that contains the address, and subnet the smallest one
	// that its config selects. Each may be zero.
	link, subnet netip.Prefix
	family       Address
	scope        scope
	unknown      bool
}

// Destination describes an address of the machine with these settings. links are the networks of all machines' links.
func (s Settings) Destination(a Address, links []netip.Prefix) Destination {
	return Destination{link: smallest(links, a), subnet: smallest(s.networks(), a), family: unknownLike(a.Within), scope: a.scope(), unknown: a.anywhere()}
}

func smallest(networks []netip.Prefix, a Address) (found netip.Prefix) {
	for _, network := range networks {
		if !network.IsSingleIP() && Covers(network, a.Within) && network.Bits() > found.Bits() {
			found = network
		}
	}
	return found
}

// Sources returns the addresses from which a machine may connect to the destination. There are several if
// only its routes, which Ichor does not read, would tell. There are none if it lacks the address family.
func (d Destination) Sources(from []Address) []Address {
	candidates := primary(from, d.family)
	if d.unknown {
		return candidates
	}
	if onLink := xslices.Filter(candidates, d.sharesLink); len(onLink) > 0 {
		return onLink
	}
	if selected := xslices.Filter(candidates, func(a Address) bool { return Covers(d.subnet, a.Within) }); len(selected) > 0 {
		return selected
	}
	candidates = prefer(candidates, func(a Address) bool { return a.reach != reachLink })
	if inScope := xslices.Filter(candidates, d.sharesScope); len(inScope) > 0 {
		return inScope
	}
	candidates = prefer(candidates, func(a Address) bool { return a.scope() != mesh })
	if d.scope == public && d.family == unknown4 && len(candidates) > 0 {
		return append(candidates, unknown4) // NAT may replace its private address.
	}
	return candidates
}

func (d Destination) sharesLink(a Address) bool {
	return Covers(d.link, a.Within) || Covers(a.Network, d.link)
}

func (d Destination) sharesScope(a Address) bool {
	if a.anywhere() {
		return d.scope != mesh
	}
	return a.scope() == d.scope
}

// primary returns the addresses of a family that the kernel uses as a source. It omits one without a subnet
// inside the network of another, as load balancers add.
func primary(addresses []Address, family Address) []Address {
	return xslices.Filter(addresses, func(a Address) bool {
		inNetwork := func(other Address) bool { return !other.Network.IsSingleIP() && other.Network.Contains(a.IP()) }
		floating := a.Network.IsSingleIP() && a.IP().Is4() && slices.ContainsFunc(addresses, inNetwork)
		return a.sameFamily(family) && !floating
	})
}
