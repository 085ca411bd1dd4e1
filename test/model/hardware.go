package model

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/talos/links"
)

// No kernel has these settings. RemovedSysctl exists only before Talos 1.14.
const (
	MisspelledSysctl = "vm.max_map_cuont"
	MisspelledModule = "drdb"
	RemovedSysctl    = "vm.block_dump"
)

// kernel returns what Talos reports of the declared settings.
func (m *Machine) kernel() map[string]fact.Fact {
	if m.Active.Provider == nil {
		return nil
	}
	found, modern := map[string]fact.Fact{}, !strings.HasPrefix(m.Version, "v1.13.") && !strings.HasPrefix(m.Version, "v1.12.")
	for key := range m.Active.Provider.SysctlConfig() {
		found["sysctl "+key] = factOf(key != MisspelledSysctl && (key != RemovedSysctl || !modern))
	}
	for _, module := range m.Active.Provider.KernelModuleConfigs() {
		name := "module " + module.Name()
		if found[name] = factOf(module.Name() != MisspelledModule); found[name] == fact.No && !modern {
			found[name] = fact.Unknown
		}
	}
	return found
}

// inventory returns nil unless the test has named the machine's links.
func (m *Machine) inventory() *links.Inventory {
	if m.Links == nil {
		return nil
	}
	inventory := &links.Inventory{Addresses: map[string][]netip.Prefix{m.Links[0]: {netip.MustParsePrefix(m.IP + "/24")}}}
	for _, name := range m.Links {
		link := network.NewLinkStatus(network.NamespaceName, name)
		link.TypedSpec().Type = nethelpers.LinkEther
		inventory.Links = append(inventory.Links, link)
	}
	return inventory
}

// unaddressed reports whether link documents have turned off the default DHCP, and give no link of the machine an address.
func (m *Machine) unaddressed() bool {
	if m.Links == nil || m.Active == nil || m.Active.Provider.RunDefaultDHCPOperators() {
		return false
	}
	for _, link := range m.Active.Provider.NetworkCommonLinkConfigs() {
		if len(link.Addresses()) > 0 && slices.Contains(m.Links, link.Name()) {
			return false
		}
	}
	for _, dhcp := range m.Active.Provider.NetworkDHCPConfigs() {
		if slices.Contains(m.Links, dhcp.Name()) {
			return false
		}
	}
	return true
}
