package scaffold

import (
	"errors"
	"net/netip"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
)

// The first IPv4 candidates are the defaults, and the first IPv6 ones are those that Talos suggests.
// No pod candidate overlaps a service candidate.
var (
	podNetworks      = []string{"10.244.0.0/16", "172.28.0.0/16", "10.128.0.0/16", "100.80.0.0/16"}
	serviceNetworks  = []string{"10.96.0.0/12", "172.29.0.0/16", "10.129.0.0/16", "100.81.0.0/16"}
	podNetworks6     = []string{"fc00:db8:10::/56", "fd5e:c1a7:10::/56"}
	serviceNetworks6 = []string{"fc00:db8:20::/112", "fd5e:c1a7:20::/112"}
)

// Networks are the pod and the service network of a cluster. An empty one is Talos's default.
type Networks struct{ PodSubnet, ServiceSubnet string }

// Reason says why the networks that are set replace the defaults.
func (n Networks) Reason() string {
	if strings.Contains(n.PodSubnet+n.ServiceSubnet, ":") {
		return "the cluster has only IPv6 addresses"
	}
	return "the default contains an address of the cluster"
}

// ChooseNetworks returns networks that contain none of the hosts, because Talos ignores addresses in
// them. They are IPv6 if all hosts are, because the kubelet needs an address of the service
// network's family. Hosts that are no routable IP addresses are skipped.
func ChooseNetworks(hosts []string) (Networks, error) {
	var addresses []netip.Addr
	for _, host := range hosts {
		if address, err := netip.ParseAddr(host); err == nil && address.IsGlobalUnicast() {
			addresses = append(addresses, address.Unmap())
		}
	}
	forPods, forServices := podNetworks, serviceNetworks
	if len(addresses) > 0 && !slices.ContainsFunc(addresses, netip.Addr.Is4) {
		forPods, forServices = podNetworks6, serviceNetworks6
	}
	chosen := Networks{PodSubnet: freeNetwork(forPods, addresses), ServiceSubnet: freeNetwork(forServices, addresses)}
	if chosen.PodSubnet == "" || chosen.ServiceSubnet == "" {
		return Networks{}, errors.New("every pod or service network that Ichor can choose contains a machine's address")
	}
	if chosen.PodSubnet == podNetworks[0] {
		chosen.PodSubnet = ""
	}
	if chosen.ServiceSubnet == serviceNetworks[0] {
		chosen.ServiceSubnet = ""
	}
	return chosen, nil
}

// freeNetwork returns the first candidate that contains none of the addresses, or "".
func freeNetwork(candidates []string, addresses []netip.Addr) string {
	return xslices.First(candidates, func(candidate string) bool {
		return !slices.ContainsFunc(addresses, netip.MustParsePrefix(candidate).Contains)
	})
}
