package transition

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"ichor.maesh.dev/talos/machineconfig/meaning"
)

const (
	podSubnets     = "KubeNetworkConfig.podSubnets"
	controllerArgs = "KubeControllerManagerConfig.extraArgs."
)

func losesSubnet(name string) finder {
	return func(before, after meaning.Settings) []string {
		return when(shrinks(before.List(name), after.List(name)), name)
	}
}

// shrinks allows a second address family, and a subnet that grows from the same first address.
func shrinks(was, is []string) bool {
	for n, text := range was {
		if n >= len(is) {
			return true
		}
		old, _ := netip.ParsePrefix(text) // One that does not parse differs from one that does.
		now, _ := netip.ParsePrefix(is[n])
		if old.Masked().Addr() != now.Masked().Addr() || now.Bits() > old.Bits() {
			return true
		}
	}
	return false
}

// changesPodNetwork also finds a second address family under Flannel, which does not start on a Node
// that lacks a range of that family.
func changesPodNetwork(before, after meaning.Settings) []string {
	const flag = controllerArgs + "cluster-cidr"
	allocated := func(s meaning.Settings) []string {
		if ranges := s.List(flag); ranges != nil {
			return strings.Split(strings.Join(ranges, ","), ",")
		}
		return s.List(podSubnets)
	}
	was, is := before.List(podSubnets), after.List(podSubnets)
	flannel := before.Get("KubeFlannelCNIConfig.backendType") != "" && after.Get("KubeFlannelCNIConfig.backendType") != ""
	if shrinks(was, is) || flannel && len(was) > 0 && len(is) > len(was) {
		return []string{podSubnets}
	}
	return when(shrinks(allocated(before), allocated(after)), flag)
}

func changesNodeMask(before, after meaning.Settings) (found []string) {
	if after.IsWorker() { // Only kube-controller-manager uses the mask.
		return nil
	}
	for _, family := range []struct{ name, flag, standard string }{{"IPv4", "-ipv4", "24"}, {"IPv6", "-ipv6", "64"}} {
		names := []string{controllerArgs + "node-cidr-mask-size" + family.flag, "KubeNetworkConfig.nodeCIDRMaskSize" + family.name}
		if single := after.List(podSubnets); len(single) == 1 && strings.Contains(single[0], ":") == (family.name == "IPv6") {
			names = slices.Insert(names, 1, controllerArgs+"node-cidr-mask-size")
		}
		size := func(s meaning.Settings) (value string) {
			for _, name := range names {
				value = cmp.Or(value, cmp.Or(s.List(name)...))
			}
			return cmp.Or(value, family.standard)
		}
		if size(before) != size(after) {
			found = append(found, names[slices.IndexFunc(names, func(name string) bool { return before.Get(name) != after.Get(name) })])
		}
	}
	return found
}

// keepsAddress reports whether a config without the default DHCP still gives a machine its address.
// Any static address counts if host is not an IP address.
func keepsAddress(s meaning.Settings, host string) bool {
	_, unknown := netip.ParseAddr(host)
	for setting := range s {
		if strings.HasPrefix(setting, "DHCPv") || strings.HasSuffix(setting, ".dhcp") && s.Get(setting) != "" {
			return true
		}
		if strings.Contains(setting, ".addresses") && (unknown != nil || slices.ContainsFunc(s.List(setting), func(address string) bool { return strings.HasPrefix(address, host+"/") })) {
			return true
		}
	}
	return false
}

// StaticAddresses returns the addresses that a config gives a machine's links, without their prefix lengths.
func StaticAddresses(s meaning.Settings) (found []string) {
	for setting := range s {
		if !strings.Contains(setting, ".addresses") {
			continue
		}
		for _, address := range s.List(setting) {
			host, _, _ := strings.Cut(address, "/")
			if parsed, err := netip.ParseAddr(host); err == nil {
				found = append(found, parsed.String())
			}
		}
	}
	return found
}
