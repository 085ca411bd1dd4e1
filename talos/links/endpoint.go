package links

import (
	"net/netip"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
)

// losesEndpoint reports whether a config takes away the address at which Ichor reaches the machine.
func (r *resolver) losesEndpoint(c config.Config) bool {
	holder := r.holderOfEndpoint()
	if holder == "" || slices.Contains(r.defaultDHCP(c), holder) {
		return false
	}
	for _, u := range r.uses {
		if slices.Contains(u.static, r.Endpoint) && r.works(u.link, 0) {
			return false
		}
		if u.dhcp4 && r.sharesNetwork(u.link, holder, 0) {
			return false
		}
	}
	return true
}

// holderOfEndpoint returns the link that has the endpoint's address. It returns "" for a name, a
// forwarded port, an address that is yet to come, and IPv6, which the kernel configures by itself.
func (i *Inventory) holderOfEndpoint() string {
	if !i.Endpoint.Is4() || i.Endpoint.IsLoopback() {
		return ""
	}
	for _, link := range i.physical() {
		name := link.Metadata().ID()
		if slices.ContainsFunc(i.Addresses[name], func(p netip.Prefix) bool { return p.Addr() == i.Endpoint }) {
			return name
		}
	}
	return ""
}

// sharesNetwork reports whether a link is the physical one, or a bond or bridge above it.
func (r *resolver) sharesNetwork(name, physical string, depth int) bool {
	if r.names[name] == physical {
		return true
	}
	if depth >= maxDepth || slices.Contains(r.vlans, name) {
		return false
	}
	return slices.ContainsFunc(r.created[name], func(lower string) bool { return r.sharesNetwork(lower, physical, depth+1) })
}
