package validate

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"ichor.maesh.dev/schema"
)

// These rules only warn, because they cannot see the machines, and clusters may run with them.
const (
	ruleSingleEndpoint = "single-endpoint"
	ruleAddressFamily  = "address-family"
	ruleNetworkSize    = "network-size"
)

// checkSingleEndpoint finds a cluster whose clients depend on one of its several control planes.
func (r renderedMachine) checkSingleEndpoint() {
	if r.machine.Spec.Role != schema.RoleControlPlane || r.cluster.Spec.ControlPlane.Count <= 1 {
		return
	}
	if host := hostOf(r.Endpoint); host == hostOf(r.machine.Spec.Endpoint) && !slices.Contains(r.VirtualIPs, host) {
		r.groups.add(r.machine, ruleSingleEndpoint, Warning, cmp.Or(r.Patched[r.Endpoint], r.cluster.Source.At("spec.endpoint")),
			"the cluster's endpoint is this control plane's address, so clients lose the Kubernetes API while it is down; "+
				"use a virtual IP, load balancer or DNS name (docs/machines.md#change-the-clusters-endpoint)")
	}
}

// checkAddressFamily finds a machine that may have no address for its kubelet. Talos selects one of
// the same family as a service network.
func (r renderedMachine) checkAddressFamily() {
	address, err := netip.ParseAddr(hostOf(r.machine.Spec.Endpoint))
	if err != nil || !address.IsGlobalUnicast() || r.SelectsNodeIP {
		return
	}
	sameFamily := func(network string) bool { return strings.Contains(network, ":") == address.Is6() }
	if len(r.ServiceSubnets) == 0 || slices.ContainsFunc(r.ServiceSubnets, sameFamily) {
		return
	}
	own, other, all := "IPv4", "IPv6", "::/0"
	if address.Is6() {
		own, other, all = "IPv6", "IPv4", "0.0.0.0/0"
	}
	r.groups.add(r.machine, ruleAddressFamily, Warning, cmp.Or(r.Patched[r.ServiceSubnets[0]], place(&r.cluster.Source, "spec.network.serviceSubnets")),
		fmt.Sprintf("the machine's endpoint is %[1]s and the service network is %[2]s, so the kubelet starts only if the machine has an %[2]s address too; "+
			"until etcd has started, set %[1]s networks in spec.network, beside %[2]s ones if other machines need those; "+
			"if it has both, set the kubelet's nodeIP.validSubnets to [%[3]q] in a patch", own, other, all))
}

// checkNetworkSizes reports what Talos refuses from contract v1.14, and accepts before.
func (r renderedMachine) checkNetworkSizes() {
	report := func(kind, field string, networks []string) {
		for _, network := range networks {
			if cause, wrong := r.WrongSizes[network]; wrong {
				r.groups.add(r.machine, ruleNetworkSize, Warning, cmp.Or(r.Patched[network], place(&r.cluster.Source, field)),
					fmt.Sprintf("the %s network %s is %s; change its prefix length before it is applied", kind, r.Redact(network), cause))
			}
		}
	}
	report("pod", "spec.network.podSubnets", r.PodSubnets)
	report("service", "spec.network.serviceSubnets", r.ServiceSubnets)
}
