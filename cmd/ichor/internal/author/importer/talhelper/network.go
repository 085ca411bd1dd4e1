package talhelper

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"

	"ichor.maesh.dev/internal/helper/xslices"
)

// legacyNetwork returns machine.network, which is used before Talos 1.12.
func (n *node) legacyNetwork() *v1alpha1.NetworkConfig {
	network := &v1alpha1.NetworkConfig{
		NameServers:       decode[[]string](n.reader, n.get("nameservers")),
		NetworkInterfaces: decode[[]*v1alpha1.Device](n.reader, n.get("networkInterfaces")),
	}
	if !decode[bool](n.reader, n.own["ignoreHostname"]) {
		network.NetworkHostname = n.Hostname
	}
	if decode[bool](n.reader, n.get("disableSearchDomain")) {
		network.NetworkDisableSearchDomain = new(true)
	}
	return network
}

// network adds the network documents of Talos 1.12 and later.
func (n *node) network() {
	if !n.contract.MultidocNetworkConfigSupported() {
		return
	}
	settings := n.legacyNetwork()
	if n.err != nil {
		return
	}
	if settings.NetworkHostname != "" {
		n.emit(n.own["hostname"], "HostnameConfig", object{"auto": "off", "hostname": n.Hostname})
	}
	servers := xslices.Map(settings.NameServers, func(address string) object { return object{"address": address} })
	if disable := settings.NetworkDisableSearchDomain != nil; disable || servers != nil {
		n.emit(n.get("nameservers"), "ResolverConfig", object{"nameservers": servers, "searchDomains": object{"disableDefault": disable}})
	}
	names := map[string]bool{}
	for _, device := range settings.NetworkInterfaces {
		names[device.DeviceInterface] = true
	}
	var links []link
	for _, f := range n.list(n.get("networkInterfaces")) {
		l := link{node: n, field: f, settings: objectOf[v1alpha1.Device](n.reader, f)}
		l.name = takeAs[string](l.settings, "interface")
		if selector := takeAs[object](l.settings, "deviceSelector"); selector != nil {
			l.name = cmp.Or(l.name, l.freeName(names))
			names[l.name] = true
			l.alias(l.name, selector)
		}
		links = append(links, l)
	}
	// Aliases are matched in order, so those of bond members must come last.
	for _, l := range links {
		l.device()
	}
}

// link converts an interface or a VLAN to documents.
type link struct {
	node     *node
	field    field
	name     string
	settings object
}

func (l link) emit(kind string, parts ...object) {
	l.node.emit(l.field, kind, append([]object{{"name": l.name}}, parts...)...)
}

func (l link) freeName(taken map[string]bool) string {
	prefix := "ethSel"
	for _, kind := range [][2]string{{"wireguard", "wg"}, {"bridge", "br"}, {"bond", "bond"}} {
		if l.settings[kind[0]] != nil {
			prefix = kind[1]
		}
	}
	for i := 0; ; i++ {
		if name := fmt.Sprint(prefix, i); !taken[name] {
			return name
		}
	}
}

func (l link) alias(name string, selector object) {
	var terms []string
	for _, property := range [][2]string{
		{"hardwareAddr", "mac(link.hardware_addr)"}, {"permanentAddr", "mac(link.permanent_addr)"},
		{"busPath", "link.bus_path"}, {"driver", "link.driver"}, {"pciID", "link.pciid"},
	} {
		if pattern := takeAs[string](selector, property[0]); pattern != "" {
			terms = append(terms, fmt.Sprintf("glob(%q, %s)", pattern, property[1]))
		}
	}
	switch selector["physical"] {
	case true:
		terms = append(terms, "link.type == 1")
	case false:
		terms = append(terms, "link.type != 1")
	}
	if terms != nil {
		l.emit("LinkAliasConfig", object{"name": name, "selector": object{"match": strings.Join(terms, " && ")}})
	}
}

func (l link) device() {
	addressing := l.addressing()
	switch {
	case l.settings["bond"] != nil:
		l.emit("BondConfig", addressing, l.bond(takeAs[object](l.settings, "bond")))
	case l.settings["bridge"] != nil:
		bridge := takeAs[object](l.settings, "bridge")
		converted := take(bridge, "interfaces:links stp")
		if takeAs[object](bridge, "vlan")["vlanFiltering"] == true {
			converted["vlan"] = object{"filtering": true}
		}
		l.emit("BridgeConfig", addressing, converted)
	case l.settings["wireguard"] != nil:
		l.emit("WireguardConfig", addressing, l.wireguard(takeAs[object](l.settings, "wireguard")))
	case len(addressing) > 0:
		l.emit("LinkConfig", addressing)
	}
	for _, entry := range takeAs[[]any](l.settings, "vlans") {
		vlan := l
		vlan.settings, _ = entry.(object)
		vlan.name = fmt.Sprintf("%s.%v", l.name, vlan.settings["vlanId"])
		vlan.emit("VLANConfig", vlan.addressing(), take(vlan.settings, "vlanId:vlanID"), object{"parent": l.name})
		vlan.finish()
	}
	l.finish()
}

const bondKeys = `mode:bondMode arpIPTarget:arpIpTargets resendIgmp:resendIGMP tlbDynamicLb:tlbLogicalLb
	peerNotifyDelay:peerNotifDelay xmitHashPolicy lacpRate arpValidate arpAllTargets primaryReselect failOverMac
	adSelect miimon updelay downdelay arpInterval minLinks lpInterval packetsPerSlave numPeerNotif allSlavesActive
	useCarrier adActorSysPrio adUserPortKey`

func (l link) bond(bond object) object {
	members := takeAs[[]any](bond, "interfaces")
	for i, entry := range takeAs[[]any](bond, "deviceSelectors") {
		selector, _ := entry.(object)
		name := fmt.Sprintf("%s-m%d", l.name, i)
		l.alias(name, selector)
		members = append(members, name)
	}
	converted := take(bond, bondKeys)
	converted["links"] = members
	l.node.unused(l.field, bond)
	return converted
}

func (l link) wireguard(settings object) object {
	peers, _ := settings["peers"].([]any)
	for _, entry := range peers {
		peer, _ := entry.(object)
		if _, err := netip.ParseAddrPort(fmt.Sprint(peer["endpoint"])); err != nil {
			l.node.unused(l.field, take(peer, "endpoint"))
		}
	}
	return settings
}

// addressing returns the settings that all kinds of link share.
func (l link) addressing() object {
	converted := take(l.settings, "mtu")
	add := func(key string, item object) { converted[key] = append(takeAs[[]object](converted, key), item) }
	for _, address := range takeAs[[]any](l.settings, "addresses") {
		if single, err := netip.ParseAddr(fmt.Sprint(address)); err == nil {
			address = netip.PrefixFrom(single, single.BitLen()).String()
		}
		add("addresses", object{"address": address})
	}
	for _, entry := range takeAs[[]any](l.settings, "routes") {
		route, _ := entry.(object)
		if route["network"] == "0.0.0.0/0" || route["network"] == "::/0" {
			delete(route, "network")
		}
		add("routes", take(route, "network:destination gateway source metric mtu"))
	}
	return converted
}

// finish adds DHCP and the virtual IP, and reports the remaining settings.
func (l link) finish() {
	if takeAs[bool](l.settings, "dhcp") {
		options := takeAs[object](l.settings, "dhcpOptions")
		metric := take(options, "routeMetric")
		if takeAs[any](options, "ipv4") != false {
			l.emit("DHCPv4Config", metric)
		}
		if takeAs[bool](options, "ipv6") {
			l.emit("DHCPv6Config", metric)
		}
		l.node.unused(l.field, options)
	}
	vip := takeAs[object](l.settings, "vip")
	if address := takeAs[string](vip, "ip"); address != "" {
		l.emit("Layer2VIPConfig", object{"name": address, "link": l.name})
	}
	l.node.unused(l.field, vip)
	l.node.unused(l.field, l.settings)
}
