// Package links resolves the network links that a config names against those of a machine, as Talos's
// controllers do. Talos skips a missing link without an error.
package links

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/text/printable"
)

// Inventory is the network of a machine.
type Inventory struct {
	Links []*network.LinkStatus
	// Addresses are by link name.
	Addresses map[string][]netip.Prefix
	// External is set if the platform, META or a kernel argument may configure the network too.
	External bool
	// Endpoint is where the machine must respond with the config. It is invalid for a DNS name.
	Endpoint netip.Addr
	// LiteralAliases is set before Talos 1.13, which does not number an alias such as net%d.
	LiteralAliases bool
}

// Result is what a config would do on a machine.
type Result struct {
	// Missing are the links that it names and the machine lacks. VIP is set if one carries a virtual IP.
	Missing []string
	VIP     bool
	// NoAddress is set if the machine would get no address, and NeverAddress if no machine would.
	NoAddress, NeverAddress bool
	// LosesEndpoint is set if it would get addresses, but not keep its endpoint.
	LosesEndpoint bool
}

// Check resolves the links of a config.
func Check(c config.Config, inventory *Inventory) Result {
	r := newResolver(c, inventory)
	r.documents(c)
	if c.Machine() != nil {
		for _, device := range c.Machine().Network().Devices() {
			r.device(device)
		}
	}
	result, declared := Result{}, false
	for _, u := range r.uses {
		missing := r.missing(u.link, 0)
		result.Missing = append(result.Missing, missing...)
		result.VIP = result.VIP || u.vip && !r.works(u.link, 0)
		declared = declared || u.hasAddress()
	}
	slices.Sort(result.Missing)
	result.Missing = slices.Compact(result.Missing)
	addressed := slices.ContainsFunc(r.uses, func(u use) bool { return u.hasAddress() && r.works(u.link, 0) })
	if len(c.NetworkBGPInstanceConfigs()) > 0 || inventory.onlyIPv6() {
		return result // BGP routes an address on any link, and the kernel configures IPv6 by itself.
	}
	result.NoAddress = !addressed && len(r.defaultDHCP(c)) == 0
	result.LosesEndpoint = !result.NoAddress && r.losesEndpoint(c)
	result.NeverAddress = !declared && !c.RunDefaultDHCPOperators()
	return result
}

// Harmful reports whether the result is certain to strand the machine, or to leave its virtual IP unserved.
// otherKernel is set if the machine will boot another system, whose drivers and link names may differ.
func (r Result) Harmful(inventory *Inventory, otherKernel bool) bool {
	if inventory.External {
		return false
	}
	if r.NeverAddress {
		return true
	}
	if otherKernel && len(r.Missing) > 0 {
		return false
	}
	return r.NoAddress || r.LosesEndpoint || r.VIP
}

// Describe returns what is wrong, or "".
func (r Result) Describe(machine string, inventory *Inventory) string {
	var parts []string
	if len(r.Missing) > 0 {
		parts = append(parts, fmt.Sprintf("%s has no link %s", machine, plural.List(r.Missing, 5)))
	}
	if r.VIP {
		parts = append(parts, "it cannot serve the virtual IP")
	}
	if r.NoAddress {
		parts = append(parts, fmt.Sprintf("the config gives %s no address, because Talos runs no default DHCP on a configured link, or with any link document, so add a DHCPv4Config or an address", machine))
	}
	if r.LosesEndpoint {
		parts = append(parts, fmt.Sprintf("the config takes the address %s from %s, because it ends the default DHCP on %s, so add a DHCPv4Config or that address, "+
			"or declare the new address in spec.endpoint and this one in spec.maintenanceEndpoint", inventory.Endpoint, machine, inventory.holderOfEndpoint()))
	}
	if parts == nil {
		return ""
	}
	return printable.Text(strings.Join(parts, "; ") + "; it has " + inventory.String())
}

// String lists the physical links with their addresses.
func (i *Inventory) String() string {
	var names []string
	for _, link := range i.physical() {
		name := link.Metadata().ID()
		if n := slices.IndexFunc(i.Addresses[name], func(p netip.Prefix) bool { return usable(p.Addr()) }); n >= 0 {
			name += " (" + i.Addresses[name][n].String() + ")"
		}
		names = append(names, name)
	}
	return cmp.Or(plural.List(names, 8), "no physical link")
}

func (i *Inventory) physical() []*network.LinkStatus {
	return slices.DeleteFunc(slices.Clone(i.Links), func(link *network.LinkStatus) bool { return !link.TypedSpec().Physical() })
}

// onlyIPv6 reports whether the physical links have addresses, and none of them is IPv4.
func (i *Inventory) onlyIPv6() (found bool) {
	for _, link := range i.physical() {
		for _, prefix := range i.Addresses[link.Metadata().ID()] {
			if usable(prefix.Addr()) && prefix.Addr().Is4() {
				return false
			}
			found = found || usable(prefix.Addr())
		}
	}
	return found
}

func usable(address netip.Addr) bool {
	return !address.IsLinkLocalUnicast() && !address.IsUnspecified()
}
