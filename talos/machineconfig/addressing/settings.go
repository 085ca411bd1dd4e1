package addressing

import (
	"net/netip"
	"slices"
	"strings"

	talosnet "github.com/siderolabs/net"
	"github.com/siderolabs/talos/pkg/machinery/config"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// Settings are the parts of a machine config that give it addresses, and select among them.
type Settings struct {
	// Kubelet selects the Node's address. EtcdAdvertised and EtcdListening are empty on a worker.
	Kubelet, EtcdAdvertised, EtcdListening Selection

	// nodeIP is the kubelet's flag, which overrides its selection.
	nodeIP         netip.Addr
	virtual        []netip.Addr
	pods, services []netip.Prefix
	static         []Address
	// leased is set if a link may have a further address from DHCP.
	leased bool
}

// Selection is one of the filters by which Talos chooses a service's address.
type Selection struct {
	// Setting names it in messages.
	Setting string
	Subnets []string
	// External is set if it may also select an address that no link has.
	External bool
}

// Of reads a config, which may be nil.
func Of(c config.Provider) (s Settings) {
	if c == nil || c.Machine() == nil {
		return s
	}
	if network := c.K8sNetworkConfig(); network != nil {
		s.pods = network.PodCIDRs()
		s.services = network.ServiceCIDRs()
	}
	for _, text := range VirtualIPs(c) {
		if ip, err := netip.ParseAddr(text); err == nil {
			s.virtual = append(s.virtual, ip)
		}
	}
	s.readKubelet(c)
	if c.Machine().Type().IsControlPlane() && c.Cluster() != nil {
		etcd := talosrelease.EtcdMember(c)
		s.EtcdAdvertised = Selection{Setting: "etcd.advertisedSubnets", Subnets: etcd.AdvertisedSubnets(), External: true}
		s.EtcdListening = Selection{Setting: "etcd.listenSubnets", Subnets: etcd.ListenSubnets()}
	}
	s.readLinks(c)
	return s
}

func (s *Settings) readKubelet(c config.Provider) {
	kubelet, node := c.K8sKubeletConfig(), c.K8sNodeConfig()
	if kubelet == nil || node == nil {
		return
	}
	if flag := kubelet.ExtraArgs()["node-ip"]; len(flag) > 0 {
		first, _, _ := strings.Cut(flag[0], ",")
		s.nodeIP, _ = netip.ParseAddr(first)
		return
	}
	s.Kubelet = Selection{Setting: "nodeIP.validSubnets", Subnets: node.NodeIP().ValidSubnets()}
	if len(s.Kubelet.Subnets) > 0 {
		return
	}
	s.Kubelet = Selection{Setting: "the address family of the service network"}
	for _, network := range s.services {
		s.Kubelet.Subnets = append(s.Kubelet.Subnets, unknownLike(network).Within.String())
	}
}

// VirtualIPs returns the addresses that a config shares with the other control planes.
func VirtualIPs(c config.Provider) []string {
	var addresses []string
	for _, vip := range c.NetworkVirtualIPConfigs() {
		addresses = append(addresses, vip.VIP().String())
	}
	for _, device := range c.Machine().Network().Devices() {
		if vip := device.VIPConfig(); vip != nil {
			addresses = append(addresses, vip.IP())
		}
		for _, vlan := range device.Vlans() {
			if vip := vlan.VIPConfig(); vip != nil {
				addresses = append(addresses, vip.IP())
			}
		}
	}
	return addresses
}

// IsVirtual reports whether the machine holds an address only for a time.
func (s Settings) IsVirtual(ip netip.Addr) bool { return slices.Contains(s.virtual, ip) }

// VirtualNetworks returns a generous guess at the network of each virtual IP.
func (s Settings) VirtualNetworks() []netip.Prefix {
	return xslices.Map(s.virtual, func(ip netip.Addr) netip.Prefix { return netip.PrefixFrom(ip, ip.BitLen()/2).Masked() })
}

// Selects reports whether the config names a subnet with the address.
func (s Settings) Selects(ip netip.Addr) bool { return contains(s.networks(), ip) }

// ServiceFamily returns those of the pod networks from which pods connect to a single-stack Service.
func (s Settings) ServiceFamily(pods []netip.Prefix) []netip.Prefix {
	return slices.DeleteFunc(slices.Clone(pods), func(network netip.Prefix) bool {
		return len(s.services) > 0 && network.Addr().Is4() != s.services[0].Addr().Is4()
	})
}

// InKubernetes reports whether an address is in the pod or service network. Talos gives those to no service.
func (s Settings) InKubernetes(ip netip.Addr) bool {
	return contains(s.pods, ip) || contains(s.services, ip)
}

// Filter returns the addresses that the subnets select, in Talos's order: by subnet, and then as they are given.
func (s Selection) Filter(addresses []Address) []Address {
	addresses = xslices.Filter(addresses, func(a Address) bool { return s.External || !a.External })
	ips := xslices.Map(addresses, Address.IP)
	matching, _ := talosnet.FilterIPs(ips, s.Subnets) // Talos selects nothing if a subnet is malformed.
	return xslices.Map(matching, func(ip netip.Addr) Address { return addresses[slices.Index(ips, ip)] })
}

// Misses reports whether the subnets cannot select an address, whichever one it turns out to be.
func (s Selection) Misses(a Address) bool {
	if a.Known() {
		return len(s.Filter([]Address{a})) == 0
	}
	return !slices.ContainsFunc(s.Subnets, func(text string) bool {
		subnet, err := talosnet.ParseSubnetOrAddress(text)
		return err == nil && subnet.Overlaps(a.Within)
	})
}

// networks returns the subnets that are neither exclusions nor a whole address family.
func (s Selection) networks() (found []netip.Prefix) {
	for _, text := range s.Subnets {
		if subnet, err := talosnet.ParseSubnetOrAddress(text); err == nil && subnet.Bits() > 0 {
			found = append(found, subnet.Masked())
		}
	}
	return found
}

// networks returns the subnets in which the config expects an address.
func (s Settings) networks() []netip.Prefix {
	return slices.Concat(s.Kubelet.networks(), s.EtcdAdvertised.networks(), s.EtcdListening.networks())
}

// Choice has the addresses at which a service may be reached.
type Choice struct {
	Addresses []Address
	// Alternatives is set if a client tries each address. Otherwise it uses one, and it is not known which.
	Alternatives bool
}

var bothFamilies = Selection{Subnets: []string{"0.0.0.0/0", "::/0"}}

// Etcd returns the addresses in the URLs of a member. It follows Talos's controllers/etcd/spec.go.
func (s Settings) Etcd(addresses []Address) Choice {
	if len(s.EtcdAdvertised.Subnets) == 0 {
		return bothFamilies.first(addresses)
	}
	if found := s.EtcdAdvertised.Filter(addresses); len(found) > 0 {
		return Choice{Addresses: found, Alternatives: true}
	}
	return Choice{Addresses: addresses}
}

// Node returns the Node's first address, which its API server advertises too. It follows Talos's controllers/k8s/nodeip.go.
func (s Settings) Node(addresses []Address) Choice {
	if s.nodeIP.IsValid() && !s.nodeIP.IsUnspecified() {
		return Choice{Addresses: []Address{At(s.nodeIP)}}
	}
	return s.Kubelet.first(addresses)
}

func (s Selection) first(addresses []Address) Choice {
	found := s.Filter(addresses)
	if len(found) == 0 {
		return Choice{Addresses: addresses}
	}
	found = xslices.Filter(found, found[0].sameFamily)
	if slices.ContainsFunc(found, func(a Address) bool { return !a.Known() }) {
		return Choice{Addresses: found} // The unknown one may come first.
	}
	return Choice{Addresses: found[:1]}
}
