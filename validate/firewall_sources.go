package validate

import (
	"net/netip"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/addressing"
	"ichor.maesh.dev/talos/machineconfig/ingress"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
)

// endpointTrust says whether the endpoints of a cluster can stand for its machines' addresses from DHCP.
type endpointTrust int

const (
	trusted endpointTrust = iota
	// guessed endpoints are outside the firewall's rules, which is either a mistake or the sign of a VPN.
	guessed
	// foreign endpoints belong to NAT or a VPN.
	foreign
)

// sourcesOf returns the machines with these indexes, which are those of one cluster.
func (c *configs) sourcesOf(members []int) []ingress.Machine {
	trust := c.trustEndpoints(members)
	return xslices.Map(members, func(n int) ingress.Machine { return sourceOf(c.fleet.Machines[n], &c.tries[n], trust) })
}

func (c *configs) trustEndpoints(members []int) endpointTrust {
	var endpoints []netip.Addr
	admitted, virtual := map[netip.Prefix]bool{}, map[netip.Prefix]bool{}
	for _, n := range members {
		endpoints = append(endpoints, endpointOf(c.fleet.Machines[n]))
		settings := c.tries[n].Settings
		if settings == nil {
			continue
		}
		for _, subnet := range settings.Ingress.ClusterSubnets() {
			admitted[subnet] = true
		}
		for _, subnet := range settings.Ingress.Addressing.VirtualNetworks() {
			virtual[subnet] = true
		}
	}
	switch {
	case excludesAll(virtual, endpoints):
		return foreign
	case !excludesAll(admitted, endpoints):
		return trusted
	case allPrivate(admitted) && !slices.ContainsFunc(endpoints, isPrivate):
		return foreign
	}
	return guessed
}

// excludesAll reports whether there are subnets, and none has one of the addresses.
func excludesAll(subnets map[netip.Prefix]bool, addresses []netip.Addr) bool {
	for subnet := range subnets {
		if slices.ContainsFunc(addresses, subnet.Contains) {
			return false
		}
	}
	return len(subnets) > 0
}

func allPrivate(subnets map[netip.Prefix]bool) bool {
	for subnet := range subnets {
		if !addressing.PrivateBlock(subnet).IsValid() {
			return false
		}
	}
	return true
}

func isPrivate(ip netip.Addr) bool { return ip.IsPrivate() || ip.IsLoopback() }

// endpointOf returns the zero address for a name.
func endpointOf(m *schema.TalosMachine) netip.Addr {
	ip, _ := netip.ParseAddr(m.Spec.Host())
	return ip.Unmap().WithZone("")
}

func sourceOf(m *schema.TalosMachine, try *renderTry, trust endpointTrust) ingress.Machine {
	source := ingress.Machine{Name: m.Metadata.Name, ControlPlane: m.Spec.Role == schema.RoleControlPlane}
	if try.Settings == nil {
		return source // The config that cannot be rendered may select any address.
	}
	source.Host = &try.Settings.Ingress
	source.PodsWithheld = try.partial || slices.ContainsFunc(try.Settings.PodSubnets, func(text string) bool { return try.Settings.Redact(text) != text })
	installer, _ := imagename.Parse(try.Settings.Installer.Image)
	endpoint := addressing.Endpoint{IP: endpointOf(m), Foreign: trust == foreign, InCloud: imagename.IsCloud(installer.Platform)}
	settings := source.Host.Addressing
	source.Addresses = settings.Declared(endpoint)
	for n, a := range source.Addresses {
		text := a.IP().String()
		isEndpoint := a.IP() == endpoint.IP
		isGuess := isEndpoint && trust == guessed && a.Link == "" && !settings.Selects(a.IP())
		// A patch that cannot be decrypted may select another address.
		source.Addresses[n].Withheld = isGuess || try.partial || !isEndpoint && try.Settings.Redact(text) != text
	}
	return source
}
