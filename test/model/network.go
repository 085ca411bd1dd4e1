package model

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/support/firewall"
)

// addresses returns the machine's own addresses.
func (m *Machine) addresses() []string {
	if m.SecondIP == "" {
		return []string{m.IP}
	}
	return []string{m.IP, m.SecondIP}
}

// reportedAddresses returns them sorted, as Talos does. A service takes the first by default.
func (m *Machine) reportedAddresses() []string {
	addresses := m.addresses()
	slices.SortFunc(addresses, func(a, b string) int { return netip.MustParseAddr(a).Compare(netip.MustParseAddr(b)) })
	return addresses
}

func (m *Machine) links() (links firewall.Links) {
	for _, text := range m.addresses() {
		if address, err := netip.ParseAddr(text); err == nil {
			links = append(links, address)
		}
	}
	return links
}

// addressLinks is nil for one address, as the Talos client leaves it.
func (m *Machine) addressLinks() map[string]talos.AddressLink {
	if m.SecondIP == "" {
		return nil
	}
	found := map[string]talos.AddressLink{}
	for n, address := range m.links() {
		found[address.String()] = talos.AddressLink{Name: fmt.Sprint("eth", n), Prefix: netip.PrefixFrom(address, firewall.NetworkBits)}
	}
	return found
}

// selected returns the first address that the active config gives a service.
func (m *Machine) selected(service func(firewall.Links, config.Provider) []netip.Addr) string {
	if m.SecondIP == "" || m.Active == nil {
		return m.IP
	}
	if found := service(m.links(), m.Active.Provider); len(found) > 0 {
		return found[0].String()
	}
	return m.IP
}

func (m *Machine) nodeIP() string { return m.selected(firewall.Links.Kubelet) }

// followAddress moves the machine to the static address of its active config, or back to its DHCP
// lease. Like Talos, it then updates its Node and the peer URL of its etcd member.
func (m *Machine) followAddress() {
	static := ""
	if m.Active != nil {
		static = m.Active.address
	}
	before := m.IP
	if static != "" || m.lease != "" {
		m.lease = cmp.Or(m.lease, m.IP)
		m.IP = cmp.Or(static, m.lease)
	}
	if m.IP == before && m.SecondIP == "" {
		return
	}
	if m.Node != nil {
		m.Node.Addresses = []string{m.nodeIP()}
	}
	if m.Etcd != nil {
		if n := slices.IndexFunc(m.Etcd.Members, func(member talos.EtcdMember) bool { return member.ID == m.Member }); n >= 0 {
			m.Etcd.Members[n].PeerURLs = []string{m.PeerURL()}
		}
	}
}
