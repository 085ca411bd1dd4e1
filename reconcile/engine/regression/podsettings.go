package regression

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
)

// defaultScheduler is the name of a scheduler profile that has none.
const defaultScheduler = "default-scheduler"

// DNSServices returns the name servers of new pods that are inside the service network. Only a Service can answer there.
func DNSServices(c config.Config) (addresses []netip.Addr) {
	if c == nil || c.K8sKubeletConfig() == nil || c.K8sNetworkConfig() == nil {
		return nil
	}
	networks := c.K8sNetworkConfig().ServiceCIDRs()
	declared := clusterDNS(c.K8sKubeletConfig())
	if len(declared) == 0 {
		return k8s.DNSServiceAddrs(networks)
	}
	for _, text := range declared {
		address, err := netip.ParseAddr(strings.TrimSpace(text))
		if err != nil {
			continue
		}
		if slices.ContainsFunc(networks, func(network netip.Prefix) bool { return network.Contains(address) }) {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

// clusterDNS follows the precedence of the kubelet and Talos: the flag, the kubelet's own config, and then Talos's field.
func clusterDNS(kubelet config.K8sKubeletConfig) (servers []string) {
	if flag := kubelet.ExtraArgs()["cluster-dns"]; len(flag) > 0 {
		return strings.Split(strings.Join(flag, ","), ",")
	}
	list, _ := kubelet.ExtraConfig()["clusterDNS"].([]any)
	for _, item := range list {
		server, _ := item.(string)
		servers = append(servers, server)
	}
	if len(servers) > 0 {
		return servers
	}
	return kubelet.ClusterDNS()
}

// Schedulers returns the names under which a control plane's scheduler accepts pods. A worker has none.
func Schedulers(c config.Config) (names []string) {
	if c == nil || c.Machine() == nil || !c.Machine().Type().IsControlPlane() {
		return nil
	}
	scheduler := c.K8sSchedulerConfig()
	if scheduler == nil || !scheduler.Enabled() {
		return nil
	}
	profiles, _ := scheduler.Config()["profiles"].([]any)
	if len(profiles) == 0 {
		return []string{defaultScheduler}
	}
	for _, item := range profiles {
		profile, _ := item.(map[string]any)
		name, named := profile["schedulerName"].(string)
		if !named {
			name = defaultScheduler
		}
		names = append(names, name)
	}
	return names
}
