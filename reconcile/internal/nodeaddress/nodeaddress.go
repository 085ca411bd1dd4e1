// Package nodeaddress finds the settings of a machine config that select none of a machine's addresses.
//
// Talos accepts such a config and keeps the address that it selected earlier. The kubelet or etcd
// therefore works until the next boot, and then never starts.
package nodeaddress

import (
	"fmt"
	"net/netip"
	"slices"

	talosnet "github.com/siderolabs/net"
	"github.com/siderolabs/talos/pkg/machinery/config"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/talos"
)

// mostListed limits the addresses in a message.
const mostListed = 4

// Mismatch is a setting that selects no address.
type Mismatch struct {
	// Service is "kubelet" or "etcd".
	Service string
	// Message names the setting and the addresses. It omits the subnets, which may come from an encrypted patch.
	Message string
}

// selection is one of the filters by which Talos chooses a service's address.
type selection struct {
	service, setting string
	subnets          []string
	// external is set if it may also select an address that no link has.
	external bool
}

// Mismatches returns at most one Mismatch for each service. It returns none if the config or the addresses are not known.
func Mismatches(c config.Provider, o talos.Observation) (found []Mismatch) {
	if !readable(c) || len(o.Addresses) == 0 {
		return nil
	}
	for _, s := range selections(c) {
		own := ownAddresses(c, o, s.external)
		reported := slices.ContainsFunc(found, func(m Mismatch) bool { return m.Service == s.service })
		if !reported && !selectsAny(s.subnets, usable(c, own)) {
			found = append(found, Mismatch{s.service, printable.Text(s.describe(own))})
		}
	}
	return found
}

// Sources returns the addresses from which a machine can connect to the others. Behind NAT, they see an external one.
func Sources(c config.Provider, o talos.Observation) []netip.Addr {
	if !readable(c) {
		return nil
	}
	return usable(c, ownAddresses(c, o, true))
}

func readable(c config.Provider) bool {
	return c != nil && c.Machine() != nil && c.K8sNodeConfig() != nil && c.K8sNetworkConfig() != nil
}

func usable(c config.Provider, own []netip.Addr) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(own), func(address netip.Addr) bool { return inKubernetesNetwork(c, address) })
}

// Runs reports whether the service still runs on a machine, with the address that Talos has kept.
func (m Mismatch) Runs(o talos.Observation) bool {
	service, _ := talos.ServiceNamed(o.Services, m.Service)
	return service.State == "Running"
}

// Stranded describes a service that runs on a machine now, and has no address under a config, or returns "".
func Stranded(c config.Provider, o talos.Observation) string {
	for _, m := range Mismatches(c, o) {
		if m.Runs(o) {
			return m.Message
		}
	}
	return ""
}

func selections(c config.Provider) (all []selection) {
	if kubelet := c.K8sKubeletConfig(); kubelet != nil && len(kubelet.ExtraArgs()["node-ip"]) == 0 {
		s := selection{service: "kubelet", setting: "nodeIP.validSubnets", subnets: c.K8sNodeConfig().NodeIP().ValidSubnets()}
		if len(s.subnets) == 0 {
			s.setting = "the address family of the service network"
			s.subnets = serviceFamilies(c)
		}
		all = append(all, s)
	}
	if c.Machine().Type().IsControlPlane() && c.Cluster() != nil {
		etcd := c.Cluster().Etcd()
		all = append(all,
			selection{service: "etcd", setting: "etcd.advertisedSubnets", subnets: etcd.AdvertisedSubnets(), external: true},
			selection{service: "etcd", setting: "etcd.listenSubnets", subnets: etcd.ListenSubnets()})
	}
	return slices.DeleteFunc(all, func(s selection) bool { return len(s.subnets) == 0 })
}

func serviceFamilies(c config.Provider) (subnets []string) {
	for _, network := range c.K8sNetworkConfig().ServiceCIDRs() {
		if network.Addr().Is6() {
			subnets = append(subnets, "::/0")
		} else {
			subnets = append(subnets, "0.0.0.0/0")
		}
	}
	return subnets
}

// ownAddresses omits virtual IPs, which a machine holds only for a time.
func ownAddresses(c config.Provider, o talos.Observation, external bool) (own []netip.Addr) {
	omitted := talos.VirtualIPs(c)
	if !external {
		omitted = append(omitted, o.External...)
	}
	for _, text := range o.Addresses {
		if address, err := netip.ParseAddr(text); err == nil && !slices.Contains(omitted, text) {
			own = append(own, address)
		}
	}
	return own
}

func inKubernetesNetwork(c config.Provider, address netip.Addr) bool {
	networks := slices.Concat(c.K8sNetworkConfig().PodCIDRs(), c.K8sNetworkConfig().ServiceCIDRs())
	return slices.ContainsFunc(networks, func(network netip.Prefix) bool { return network.Contains(address) })
}

func selectsAny(subnets []string, addresses []netip.Addr) bool {
	selected, err := talosnet.FilterIPs(addresses, subnets)
	return err == nil && len(selected) > 0
}

func (s selection) describe(own []netip.Addr) string {
	var addresses []string
	for _, address := range own {
		addresses = append(addresses, address.String())
	}
	listed := plural.List(addresses, mostListed)
	if selectsAny(s.subnets, own) {
		return fmt.Sprintf("%s cannot start after a boot, because Talos ignores addresses inside the pod and service networks, and the machine has %s", s.service, listed)
	}
	return fmt.Sprintf("%s cannot start after a boot, because %s matches none of the machine's addresses (%s)", s.service, s.setting, listed)
}
