package addressing

import (
	"fmt"
	"net/netip"
	"slices"

	talosnet "github.com/siderolabs/net"
	"github.com/siderolabs/talos/pkg/machinery/config"
	configs "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"

	"ichor.maesh.dev/internal/helper/xslices"
)

// readLinks reads the static addresses, from link documents and from machine.network.interfaces.
func (s *Settings) readLinks(c config.Provider) {
	leasing := xslices.Map(c.NetworkDHCPConfigs(), func(dhcp configs.NetworkDHCPConfig) string { return dhcp.Name() })
	s.leased = len(leasing) > 0
	for _, link := range c.NetworkCommonLinkConfigs() {
		s.addLink(link, slices.Contains(leasing, link.Name()))
	}
	for _, device := range c.Machine().Network().Devices() {
		s.addInterface(device.Interface(), device)
		for _, vlan := range device.Vlans() {
			s.addInterface(fmt.Sprint(device.Interface(), ".", vlan.ID()), vlan)
		}
	}
	// Talos also tries DHCP on unconfigured links. Without a static default route, the machine relies on that.
	hasGateway := slices.ContainsFunc(s.static, func(a Address) bool { return a.reach == reachEverywhere })
	s.leased = s.leased || c.RunDefaultDHCPOperators() && !hasGateway
}

func (s *Settings) addLink(link configs.NetworkCommonLinkConfig, leases bool) {
	var routes []netip.Prefix
	for _, route := range link.Routes() {
		routes = append(routes, route.Destination().ValueOr(unknown4.Within))
	}
	for _, address := range link.Addresses() {
		if address.Scope() == nethelpers.ScopeGlobal { // Talos gives a service no other address.
			s.addStatic(link.Name(), address.Address(), routes, leases)
		}
	}
}

// networkInterface is an entry of machine.network.interfaces, or one of its VLANs.
type networkInterface interface {
	Addresses() []string
	Routes() []configs.Route
	DHCP() bool
}

func (s *Settings) addInterface(name string, link networkInterface) {
	s.leased = s.leased || link.DHCP()
	var routes []netip.Prefix
	for _, route := range link.Routes() {
		destination, err := netip.ParsePrefix(route.Network())
		if err != nil {
			destination = unknown4.Within
		}
		routes = append(routes, destination)
	}
	for _, text := range link.Addresses() {
		if prefix, err := talosnet.ParseSubnetOrAddress(text); err == nil {
			s.addStatic(name, prefix, routes, link.DHCP())
		}
	}
}

func (s *Settings) addStatic(link string, prefix netip.Prefix, routes []netip.Prefix, leases bool) {
	a := OnLink(link, prefix)
	switch {
	case slices.ContainsFunc(routes, func(route netip.Prefix) bool { return route.Bits() == 0 }):
		a.reach = reachEverywhere
	case leases:
		a.reach = reachUnknown
	case len(routes) > 0:
		a.reach = reachSomeNetworks
	default:
		a.reach = reachLink
	}
	s.static = append(s.static, a)
}
