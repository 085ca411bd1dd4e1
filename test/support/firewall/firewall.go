// Package firewall evaluates the ingress firewall of a machine config, for the model and the simulator.
package firewall

import (
	"net/netip"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
)

// Admits reports whether a machine accepts a new TCP connection to a port. Talos does not filter
// established connections. The config is nil in maintenance mode.
func Admits(p config.Provider, source netip.Addr, port uint16) bool {
	if p == nil {
		return true
	}
	blocks := p.NetworkRules().DefaultAction() == nethelpers.DefaultActionBlock
	hasSource := func(subnet netip.Prefix) bool { return subnet.Contains(source) }
	hasPort := func(ports [2]uint16) bool { return ports[0] <= port && port <= ports[1] }
	for _, rule := range p.NetworkRules().Rules() {
		if rule.Protocol() != nethelpers.ProtocolTCP || !slices.ContainsFunc(rule.PortRanges(), hasPort) {
			continue
		}
		// A rule opens a blocked port to its subnets, and closes an open one to all others.
		listed := slices.ContainsFunc(rule.Subnets(), hasSource) && !slices.ContainsFunc(rule.ExceptSubnets(), hasSource)
		if listed == blocks {
			return listed
		}
	}
	return !blocks
}
