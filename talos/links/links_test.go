package links_test

import (
	"net"
	"net/netip"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/talos/links"
)

func machine() *links.Inventory {
	inventory := &links.Inventory{Addresses: map[string][]netip.Prefix{"ens18": {netip.MustParsePrefix("fe80::1/64"), netip.MustParsePrefix("10.0.0.11/24")}}}
	for name, last := range map[string]byte{"ens18": 2, "ens19": 1, "lo": 0} {
		link := network.NewLinkStatus(network.NamespaceName, name)
		spec := link.TypedSpec()
		spec.Type, spec.Driver, spec.HardwareAddr = nethelpers.LinkEther, "virtio_net", nethelpers.HardwareAddr(net.HardwareAddr{2, 0, 0, 0, 0, last})
		if name == "lo" {
			spec.Type, spec.Driver = nethelpers.LinkLoopbck, ""
		} else {
			spec.AltNames = []string{"enp0s" + name[3:]}
		}
		inventory.Links = append(inventory.Links, link)
	}
	return inventory
}

func doc(kind, fields string) string {
	return "---\n{apiVersion: v1alpha1, kind: " + kind + ", " + fields + "}\n"
}

func legacy(interfaces string) string {
	return "{version: v1alpha1, machine: {type: worker, network: {interfaces: [" + interfaces + "]}}}\n"
}

func TestCheck(t *testing.T) {
	const address = "addresses: [{address: 10.0.0.11/24}]"
	vip := func(link string) string { return doc("Layer2VIPConfig", "name: 10.0.0.10, link: "+link) }
	alias := func(name, match string) string {
		return doc("LinkAliasConfig", "name: '"+name+"', selector: {match: '"+match+"'}")
	}
	stranded := func(missing ...string) links.Result { return links.Result{Missing: missing, NoAddress: true} }
	for name, test := range map[string]struct {
		config string
		want   links.Result
	}{
		"no network":               {legacy(""), links.Result{}},
		"virtual IP":               {vip("ens18"), links.Result{}},
		"alternative name":         {vip("enp0s18") + doc("DHCPv4Config", "name: enp0s18"), links.Result{}},
		"virtual IP, missing link": {vip("enp1s0"), links.Result{Missing: []string{"enp1s0"}, VIP: true}},
		"only an MTU":              {doc("LinkConfig", "name: ens18, mtu: 9000"), links.Result{NoAddress: true, NeverAddress: true}},
		"address on loopback":      {doc("LinkConfig", "name: lo, "+address), stranded()},
		"address, missing link":    {doc("LinkConfig", "name: eth0, "+address), stranded("eth0")},
		"second link missing":      {doc("LinkConfig", "name: ens18, "+address) + doc("LinkConfig", "name: eth7, mtu: 9000"), links.Result{Missing: []string{"eth7"}}},
		"VLAN on a bond": {doc("BondConfig", "name: bond0, bondMode: active-backup, links: [ens18, ens19]") + vip("bond0.5") +
			doc("VLANConfig", "name: bond0.5, vlanID: 5, parent: bond0, "+address), links.Result{}},
		"half a bond":             {doc("BondConfig", "name: bond0, bondMode: active-backup, links: [ens18, eth1], "+address), links.Result{Missing: []string{"eth1"}}},
		"VLAN, missing parent":    {doc("VLANConfig", "name: v5, vlanID: 5, parent: eth0, "+address), stranded("eth0")},
		"cycle":                   {doc("BridgeConfig", "name: a, links: [b], "+address) + doc("BridgeConfig", "name: b, links: [a]"), stranded()},
		"alias":                   {alias("net0", `mac(link.hardware_addr) == "02:00:00:00:00:02"`) + doc("DHCPv4Config", "name: net0"), links.Result{}},
		"ambiguous alias":         {alias("net0", `link.driver == "virtio_net"`) + doc("DHCPv4Config", "name: net0"), stranded("net0")},
		"numbered aliases":        {alias("net%d", "true") + doc("DHCPv4Config", "name: net1") + vip("net2"), links.Result{Missing: []string{"net2"}, VIP: true}},
		"legacy, other link":      {legacy("{interface: eth0, addresses: [10.0.0.11/24]}"), links.Result{Missing: []string{"eth0"}}},
		"legacy, no DHCP left":    {legacy("{deviceSelector: {driver: 'virtio*'}, mtu: 9000}"), stranded()},
		"legacy, other unplugged": {legacy("{interface: ens18, mtu: 9000}"), stranded()},
		"legacy selector":         {legacy("{deviceSelector: {physical: true}, dhcp: true, vip: {ip: 10.0.0.10}}"), links.Result{}},
		"legacy, no match": {legacy("{deviceSelector: {driver: igb}, dhcp: true, vip: {ip: 10.0.0.10}}"),
			links.Result{Missing: []string{"that matches the deviceSelector igb"}, VIP: true}},
		"legacy bond and VLAN": {legacy("{interface: bond0, bond: {mode: active-backup, deviceSelectors: [{driver: virtio_net}]}, vlans: [{vlanId: 5, dhcp: true}]}"), links.Result{}},
	} {
		t.Run(name, func(t *testing.T) {
			config, err := configloader.NewFromBytes([]byte(test.config))
			require.NoError(t, err)
			require.Equal(t, test.want, links.Check(config, machine()))
		})
	}
}

func TestResult(t *testing.T) {
	inventory := machine()
	inventory.Links = inventory.Links[:0]
	for _, link := range machine().Links {
		if link.Metadata().ID() != "ens19" {
			inventory.Links = append(inventory.Links, link)
		}
	}
	wrongName, noSource := links.Result{Missing: []string{"enp1s0"}, VIP: true}, links.Result{NoAddress: true, NeverAddress: true}
	require.Equal(t, "cp-1 has no link enp1s0; it cannot serve the virtual IP; it has ens18 (10.0.0.11/24)", wrongName.Describe("cp-1", inventory))
	require.True(t, wrongName.Harmful(inventory, false))
	require.False(t, wrongName.Harmful(inventory, true), "another kernel may have the link")
	require.True(t, noSource.Harmful(inventory, true))
	inventory.External = true
	require.False(t, noSource.Harmful(inventory, false))
}

func TestCheck_IPv6NeedsNoConfig(t *testing.T) {
	config, err := configloader.NewFromBytes([]byte(doc("LinkConfig", "name: ens18, mtu: 9000")))
	require.NoError(t, err)
	inventory := machine()
	inventory.Addresses["ens18"] = []netip.Prefix{netip.MustParsePrefix("2001:db8::1/64")}
	require.Zero(t, links.Check(config, inventory))
}

func TestCheck_EndpointSurvives(t *testing.T) {
	const elsewhere = "addresses: [{address: 10.5.0.11/24}]"
	vlan := doc("VLANConfig", "name: v5, vlanID: 5, parent: ens18, "+elsewhere)
	bond := doc("BondConfig", "name: bond0, bondMode: active-backup, links: [ens18, ens19]")
	for name, test := range map[string]struct {
		config, endpoint string
		lost             bool
	}{
		"lone VLAN":            {vlan, "10.0.0.11", true},
		"DHCP on the VLAN":     {vlan + doc("DHCPv4Config", "name: v5"), "10.0.0.11", true},
		"second link":          {doc("LinkConfig", "name: ens19, "+elsewhere), "10.0.0.11", true},
		"only DHCPv6":          {doc("DHCPv6Config", "name: ens18"), "10.0.0.11", true},
		"legacy VLAN":          {legacy("{interface: ens18, vlans: [{vlanId: 5, dhcp: true}]}"), "10.0.0.11", true},
		"legacy second link":   {legacy("{interface: ens19, addresses: [10.5.0.11/24]}"), "10.0.0.11", false},
		"legacy DHCP":          {legacy("{interface: ens18, dhcp: true}"), "10.0.0.11", false},
		"VLAN beside DHCP":     {vlan + doc("DHCPv4Config", "name: enp0s18"), "10.0.0.11", false},
		"DHCP on a bond":       {bond + doc("DHCPv4Config", "name: bond0"), "10.0.0.11", false},
		"static address":       {doc("LinkConfig", "name: ens18, addresses: [{address: 10.0.0.11/24}]"), "10.0.0.11", false},
		"endpoint on the VLAN": {vlan, "10.5.0.11", false},
	} {
		t.Run(name, func(t *testing.T) {
			config, err := configloader.NewFromBytes([]byte(test.config))
			require.NoError(t, err)
			inventory := machine()
			inventory.Endpoint = netip.MustParseAddr(test.endpoint)
			result := links.Check(config, inventory)
			require.Equal(t, links.Result{LosesEndpoint: test.lost}, result)
			require.Equal(t, test.lost, result.Harmful(inventory, true), "another kernel would not help")
		})
	}
}

func TestCheck_OlderTalosDoesNotNumberAliases(t *testing.T) {
	config, err := configloader.NewFromBytes([]byte(doc("LinkAliasConfig", "name: 'net%d', selector: {match: 'true'}") + doc("DHCPv4Config", "name: net0")))
	require.NoError(t, err)
	inventory := machine()
	inventory.LiteralAliases = true
	require.Equal(t, links.Result{Missing: []string{"net0"}, NoAddress: true}, links.Check(config, inventory))
}
