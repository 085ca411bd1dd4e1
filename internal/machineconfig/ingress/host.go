// Package ingress finds the connections between a cluster's machines that Talos's ingress firewall drops.
//
// The firewall passes established connections, so a closed port often does no harm until the next boot.
package ingress

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
)

// linuxVXLANPort is the port that Flannel uses unless its config names one.
const linuxVXLANPort = 8472

// Host is what a machine's config says about its connections. The zero Host has no firewall.
type Host struct {
	controlPlane bool
	// blocks is set if the default action is to block.
	blocks bool
	rules  []rule
	// kubeSpan is set if KubeSpan is on. The firewall trusts its interface.
	kubeSpan bool
	// apiPort and flannelPort are zero on a worker, and flannelPort also without Talos's Flannel.
	apiPort, flannelPort uint16
	// key is equal for hosts that admit the same connections.
	key string
}

type rule struct {
	protocol        nethelpers.Protocol
	ports           [][2]uint16
	subnets, except []netip.Prefix
}

// HostOf reads a config, which may be nil.
func HostOf(c config.Provider) Host {
	if c == nil || c.Machine() == nil {
		return Host{}
	}
	h := Host{controlPlane: c.Machine().Type().IsControlPlane()}
	if span := c.NetworkKubeSpanConfig(); span != nil {
		h.kubeSpan = span.Enabled()
	}
	if h.controlPlane {
		h.readPorts(c)
	}
	firewall := c.NetworkRules()
	h.blocks = firewall.DefaultAction() == nethelpers.DefaultActionBlock
	for _, r := range firewall.Rules() {
		h.rules = append(h.rules, rule{r.Protocol(), r.PortRanges(), r.Subnets(), r.ExceptSubnets()})
	}
	if h.Filters() {
		h.key = h.identify()
	}
	return h
}

func (h *Host) readPorts(c config.Provider) {
	if server := c.K8sAPIServerConfig(); server != nil {
		h.apiPort = uint16(server.APIPort())
	}
	if flannel := c.K8sFlannelCNIConfig(); flannel != nil && flannel.BackendType() == "vxlan" {
		h.flannelPort = flannel.BackendPort().ValueOr(linuxVXLANPort)
	}
}

func (h Host) identify() string {
	key := fmt.Sprint(h.controlPlane, h.blocks, h.kubeSpan, h.apiPort)
	for _, r := range h.rules {
		key += fmt.Sprint(r.protocol, r.ports, r.subnets, r.except)
	}
	return key
}

// Filters reports whether the machine has a firewall.
func (h Host) Filters() bool { return h.blocks || len(h.rules) > 0 }

// admits reports whether a new connection from a machine may pass. Which of its addresses the machine
// connects from is not known, so any of them is enough.
func (h Host) admits(from Machine, protocol nethelpers.Protocol, port uint16) bool {
	if h.kubeSpan && (from.Host == nil || from.Host.kubeSpan) {
		return true
	}
	if len(from.Addresses) == 0 {
		return !h.blocks || slices.ContainsFunc(h.rules, func(r rule) bool { return r.covers(protocol, port) })
	}
	return slices.ContainsFunc(from.Addresses, func(address netip.Addr) bool { return h.admitsAddress(address, protocol, port) })
}

// admitsAddress follows Talos's controllers/network/nftables_chain_config.go. If the default is to
// block, one rule must list the source. Otherwise, every rule for the port must list it.
func (h Host) admitsAddress(source netip.Addr, protocol nethelpers.Protocol, port uint16) bool {
	covering, listing := 0, 0
	for _, r := range h.rules {
		if !r.covers(protocol, port) {
			continue
		}
		covering++
		if contains(r.subnets, source) && !contains(r.except, source) {
			listing++
		}
	}
	if h.blocks {
		return listing > 0
	}
	return listing == covering
}

func (r rule) covers(protocol nethelpers.Protocol, port uint16) bool {
	return r.protocol == protocol && slices.ContainsFunc(r.ports, func(span [2]uint16) bool { return span[0] <= port && port <= span[1] })
}

func contains(subnets []netip.Prefix, address netip.Addr) bool {
	return slices.ContainsFunc(subnets, func(subnet netip.Prefix) bool { return subnet.Contains(address) })
}
