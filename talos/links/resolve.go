package links

import (
	"bytes"
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/ryanuber/go-glob"
	networkpb "github.com/siderolabs/talos/pkg/machinery/api/resource/definitions/network"
	"github.com/siderolabs/talos/pkg/machinery/cel/celenv"
	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/proto"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"

	"ichor.maesh.dev/internal/helper/xslices"
)

// maxDepth bounds a chain of links, such as a VLAN on a bridge on a bond, and ends a cycle.
const maxDepth = 8

// use is one mention of a link.
type use struct {
	link string
	// static are the addresses that it gives the link.
	static []netip.Addr
	// dhcp is set for any DHCP, and dhcp4 if that includes IPv4.
	dhcp, dhcp4 bool
	vip         bool
	// passive is set if it leaves the link to the default DHCP.
	passive bool
}

func (u use) hasAddress() bool { return u.dhcp || slices.ContainsFunc(u.static, usable) }

type resolver struct {
	*Inventory
	// names maps each name, alternative name and alias to the machine's link.
	names map[string]string
	// created has the links that the config creates, with the links below them. One without any, such as a dummy, has nil.
	created map[string][]string
	// vlans are those of them that are on another network than the link below.
	vlans []string
	uses  []use
}

func newResolver(c config.Config, inventory *Inventory) *resolver {
	r := &resolver{Inventory: inventory, names: map[string]string{}, created: map[string][]string{}}
	for _, link := range inventory.Links {
		for _, name := range append([]string{link.Metadata().ID()}, link.TypedSpec().AltNames...) {
			r.names[name] = link.Metadata().ID()
		}
	}
	r.addAliases(c.NetworkLinkAliasConfigs())
	return r
}

// addAliases takes the aliases by name and the links by MAC address. A link gets one alias, and a
// fixed alias with several matches is dropped.
func (r *resolver) addAliases(aliases []config.NetworkLinkAliasConfig) {
	mac := func(link *network.LinkStatus) []byte {
		if permanent := link.TypedSpec().PermanentAddr; len(permanent) > 0 {
			return permanent
		}
		return link.TypedSpec().HardwareAddr
	}
	physical, taken := r.physical(), map[string]bool{}
	slices.SortStableFunc(physical, func(a, b *network.LinkStatus) int { return bytes.Compare(mac(a), mac(b)) })
	for _, alias := range slices.SortedFunc(slices.Values(aliases), func(a, b config.NetworkLinkAliasConfig) int { return cmp.Compare(a.Name(), b.Name()) }) {
		var matched []string
		for _, link := range physical {
			var spec networkpb.LinkStatusSpec
			if proto.ResourceSpecToProto(link, &spec) != nil {
				continue
			}
			if matches, err := alias.LinkSelector().EvalBool(celenv.LinkLocator(), map[string]any{"link": &spec}); err == nil && matches {
				matched = append(matched, link.Metadata().ID())
			}
		}
		numbered := alias.IsPatternAlias() && !r.LiteralAliases
		if len(matched) > 1 && !numbered {
			continue
		}
		for n, id := range slices.DeleteFunc(matched, func(id string) bool { return taken[id] }) {
			name := alias.Name()
			if numbered {
				name = strings.Replace(name, "%d", strconv.Itoa(n), 1)
			}
			r.names[name] = id
			taken[id] = true
		}
	}
}

func (r *resolver) documents(c config.Config) {
	for _, link := range c.NetworkCommonLinkConfigs() {
		switch typed := link.(type) {
		case config.NetworkPhysicalLinkConfig:
		case config.NetworkVLANConfig:
			r.created[link.Name()] = []string{typed.ParentLink()}
			r.vlans = append(r.vlans, link.Name())
		case config.NetworkMacVLANConfig:
			r.created[link.Name()] = []string{typed.Parent()}
		case config.NetworkVXLANConfig:
			r.created[link.Name()] = []string{typed.Parent()}
			r.vlans = append(r.vlans, link.Name())
		case config.NetworkVethConfig:
			r.created[link.Name()], r.created[typed.Peer().Name()] = nil, nil
		case interface{ Links() []string }:
			r.created[link.Name()] = typed.Links()
		default:
			r.created[link.Name()] = nil
		}
		static := xslices.Map(link.Addresses(), func(a config.NetworkAddressConfig) netip.Addr { return a.Address().Addr() })
		r.uses = append(r.uses, use{link: link.Name(), static: static})
	}
	for _, dhcp := range c.NetworkDHCPConfigs() {
		_, v4 := dhcp.(config.NetworkDHCPv4Config)
		r.uses = append(r.uses, use{link: dhcp.Name(), dhcp: true, dhcp4: v4})
	}
	for _, vip := range c.NetworkVirtualIPConfigs() {
		r.uses = append(r.uses, use{link: vip.Link(), vip: true, passive: true})
	}
}

// device adds an entry of machine.network.interfaces.
func (r *resolver) device(d config.Device) {
	names := []string{d.Interface()}
	if d.Selector() != nil {
		names = r.selected(d.Selector())
	}
	for _, name := range names {
		switch {
		case d.Ignore():
			if r.names[name] != "" {
				r.uses = append(r.uses, use{link: name})
			}
			continue
		case d.Bond() != nil:
			r.created[name] = append(r.created[name], d.Bond().Interfaces()...)
			for _, selector := range d.Bond().Selectors() {
				r.created[name] = append(r.created[name], r.selected(selector)...)
			}
		case d.Bridge() != nil:
			r.created[name] = append(r.created[name], d.Bridge().Interfaces()...)
		case d.Dummy(), d.WireguardConfig() != nil:
			r.created[name] = nil
		}
		if port := d.BridgePort(); port != nil {
			r.created[port.Master()] = append(r.created[port.Master()], name)
		}
		r.uses = append(r.uses, use{link: name, static: parseAddresses(d.Addresses()), dhcp: d.DHCP(), dhcp4: d.DHCP() && d.DHCPOptions().IPv4(), vip: d.VIPConfig() != nil})
		for _, vlan := range d.Vlans() {
			child := fmt.Sprint(name, ".", vlan.ID())
			r.created[child] = []string{name}
			r.vlans = append(r.vlans, child)
			r.uses = append(r.uses, use{link: child, static: parseAddresses(vlan.Addresses()), dhcp: vlan.DHCP(), dhcp4: vlan.DHCP() && vlan.DHCPOptions().IPv4(), vip: vlan.VIPConfig() != nil})
		}
	}
}

func parseAddresses(addresses []string) []netip.Addr {
	return xslices.Map(addresses, func(text string) netip.Addr {
		host, _, _ := strings.Cut(text, "/")
		address, _ := netip.ParseAddr(host) // Validation reports an invalid one.
		return address
	})
}

// selected returns the links that match a selector, or else a description of it that names no link.
func (r *resolver) selected(s config.NetworkDeviceSelector) (names []string) {
	for _, link := range r.Links {
		spec, matches := link.TypedSpec(), s.Physical() == nil || *s.Physical() == link.TypedSpec().Physical()
		for _, pair := range [][2]string{{s.HardwareAddress(), spec.HardwareAddr.String()}, {s.PermanentAddress(), spec.PermanentAddr.String()},
			{s.PCIID(), spec.PCIID}, {s.KernelDriver(), spec.Driver}, {s.Bus(), spec.BusPath}} {
			matches = matches && (pair[0] == "" || glob.Glob(pair[0], pair[1]))
		}
		if matches {
			names = append(names, link.Metadata().ID())
		}
	}
	if names == nil {
		return []string{"that matches the deviceSelector " + cmp.Or(s.HardwareAddress(), s.PermanentAddress(), s.PCIID(), s.KernelDriver(), s.Bus(), "physical")}
	}
	return names
}

// missing returns the links that a link needs and the machine lacks.
func (r *resolver) missing(name string, depth int) (names []string) {
	below, created := r.created[name]
	if !created && r.names[name] == "" {
		return []string{name}
	}
	for _, lower := range below {
		if depth < maxDepth {
			names = append(names, r.missing(lower, depth+1)...)
		}
	}
	return names
}

// works reports whether a link exists and reaches the network. A bond needs only one of its members.
func (r *resolver) works(name string, depth int) bool {
	if below, created := r.created[name]; created {
		return depth < maxDepth && slices.ContainsFunc(below, func(lower string) bool { return r.works(lower, depth+1) })
	}
	return r.names[name] != "" && r.names[name] != "lo"
}

// defaultDHCP returns the connected physical links that are left to Talos's default.
func (r *resolver) defaultDHCP(c config.Config) (names []string) {
	if !c.RunDefaultDHCPOperators() {
		return nil
	}
	configured := map[string]bool{}
	for _, u := range r.uses {
		configured[r.names[u.link]] = configured[r.names[u.link]] || !u.passive
		for _, lower := range r.created[u.link] {
			configured[r.names[lower]] = true
		}
	}
	for _, link := range r.physical() {
		name := link.Metadata().ID()
		connected := link.TypedSpec().LinkState || len(r.Addresses[name]) > 0
		if connected && !configured[name] {
			names = append(names, name)
		}
	}
	return names
}
