package scaffold

import (
	"errors"
	"net/netip"
	"slices"
)

// The first candidate of each list is Talos's default. No pod candidate overlaps a service candidate.
var (
	podNetworks     = []string{"10.244.0.0/16", "172.28.0.0/16", "10.128.0.0/16", "100.80.0.0/16"}
	serviceNetworks = []string{"10.96.0.0/12", "172.29.0.0/16", "10.129.0.0/16", "100.81.0.0/16"}
)

// Networks are the pod and the service network of a cluster. An empty one is Talos's default.
type Networks struct{ PodSubnet, ServiceSubnet string }

// ChooseNetworks returns networks that contain none of the hosts, because Talos ignores addresses in
// them. Hosts that are no IP addresses are skipped.
func ChooseNetworks(hosts []string) (Networks, error) {
	pods, foundPods := freeNetwork(podNetworks, hosts)
	services, foundServices := freeNetwork(serviceNetworks, hosts)
	if !foundPods || !foundServices {
		return Networks{}, errors.New("every pod or service network that Ichor can choose contains a machine's address")
	}
	return Networks{PodSubnet: pods, ServiceSubnet: services}, nil
}

func freeNetwork(candidates, hosts []string) (network string, found bool) {
	n := slices.IndexFunc(candidates, func(candidate string) bool {
		return !slices.ContainsFunc(hosts, func(host string) bool {
			address, err := netip.ParseAddr(host)
			return err == nil && netip.MustParsePrefix(candidate).Contains(address.Unmap())
		})
	})
	if n <= 0 {
		return "", n == 0
	}
	return candidates[n], true
}
