package effect

import (
	"fmt"

	"github.com/siderolabs/talos/pkg/machinery/config"
	configs "github.com/siderolabs/talos/pkg/machinery/config/config"

	"ichor.maesh.dev/talos/machineconfig/addressing"
)

// NodeAddress is the cause of the reboot that [MovesNode] calls for.
const NodeAddress = "the Node's address"

// MovesNode reports whether a config selects another of a machine's addresses for its Node. The API server
// and other pods on the host's network learn that address when they start, and keep advertising the old one.
func MovesNode(active, desired config.Provider, reported []addressing.Address) bool {
	if len(reported) < 2 || active.Machine() == nil {
		return false
	}
	before, after := addressing.Of(active), addressing.Of(desired)
	addresses := before.Observed(reported)
	from, to := before.Node(addresses).Addresses, after.Node(addresses).Addresses
	return len(from) == 1 && len(to) == 1 && from[0].IP() != to[0].IP()
}

// defaultMTU is what an Ethernet link has without a setting.
const defaultMTU = 1500

// linkMTU is the MTU that a config gives a link, or zero.
type linkMTU struct {
	mtu uint32
	// logical is set if Talos deletes the link together with its config.
	logical bool
}

// dropsMTU reports whether a link stays, but its MTU is no longer declared. Talos then leaves the old one.
func dropsMTU(active, desired config.Provider, _ string) bool {
	before, after := linkMTUs(active), linkMTUs(desired)
	for name, link := range after {
		if link.mtu != 0 && before[name].mtu == 0 {
			return false // The MTU may have moved to the link's new alias, or to its bond.
		}
	}
	for name, link := range before {
		now, declared := after[name]
		if link.mtu != 0 && link.mtu != defaultMTU && now.mtu == 0 && (declared || !link.logical) {
			return true
		}
	}
	return false
}

func linkMTUs(c config.Provider) map[string]linkMTU {
	found := map[string]linkMTU{}
	for _, link := range c.NetworkCommonLinkConfigs() {
		_, physical := link.(configs.NetworkPhysicalLinkConfig)
		found[link.Name()] = linkMTU{link.MTU().ValueOrZero(), !physical}
	}
	for n, device := range c.Machine().Network().Devices() {
		name := device.Interface()
		if name == "" {
			name = fmt.Sprint("selector ", n)
		}
		logical := device.Bond() != nil || device.Bridge() != nil || device.WireguardConfig() != nil || device.Dummy()
		found[name] = linkMTU{uint32(device.MTU()), logical}
		for _, vlan := range device.Vlans() {
			found[fmt.Sprint(name, ".", vlan.ID())] = linkMTU{vlan.MTU(), true}
		}
	}
	return found
}
