package render

import (
	"cmp"
	"net/netip"
	"strconv"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
	"github.com/siderolabs/talos/pkg/machinery/config/types/meta"
	"github.com/siderolabs/talos/pkg/machinery/constants"
)

// selectsNodeIP reports whether a config overrides how Talos chooses the kubelet's address.
func selectsNodeIP(provider config.Provider) bool {
	node, kubelet := provider.K8sNodeConfig(), provider.K8sKubeletConfig()
	if node == nil || kubelet == nil {
		return false
	}
	return len(node.NodeIP().ValidSubnets()) > 0 || len(kubelet.ExtraArgs()["node-ip"]) > 0
}

// wrongSizes returns why Talos would refuse the size of each pod and service network, by network.
// Talos itself checks that only in a KubeNetworkConfig, which contracts before v1.14 do not generate.
func wrongSizes(provider config.Provider) map[string]string {
	network, manager := provider.K8sNetworkConfig(), provider.K8sControllerManagerConfig()
	if network == nil || manager == nil {
		return nil
	}
	flag := func(name string) string { return cmp.Or(manager.ExtraArgs()[name]...) }
	mask := func(family string, declared int) int {
		size, _ := strconv.Atoi(cmp.Or(flag("node-cidr-mask-size-"+family), flag("node-cidr-mask-size"))) // It is 0 if unset.
		return cmp.Or(size, declared)
	}
	found := map[string]string{}
	check := func(subject netip.Prefix, document *k8s.KubeNetworkConfigV1Alpha1) {
		if _, err := document.Validate(nil); err != nil {
			if _, cause, aboutSize := strings.Cut(err.Error(), subject.String()+" is "); aboutSize {
				found[subject.String()] = cause
			}
		}
	}
	for _, services := range network.ServiceCIDRs() {
		check(services, networkDocument(netip.MustParsePrefix(constants.DefaultIPv4PodCIDR), services))
	}
	if flag("allocate-node-cidrs") == "false" {
		return found // No Node gets a part of the pod network.
	}
	for _, pods := range network.PodCIDRs() {
		document := networkDocument(pods, netip.MustParsePrefix(constants.DefaultIPv4ServiceCIDR))
		if pods.Addr().Is6() {
			document.NetworkNodeCIDRMaskSizeIPv6 = mask("ipv6", network.NodeCIDRMaskSizeIPv6())
		} else {
			document.NetworkNodeCIDRMaskSizeIPv4 = mask("ipv4", network.NodeCIDRMaskSizeIPv4())
		}
		check(pods, document)
	}
	return found
}

func networkDocument(pods, services netip.Prefix) *k8s.KubeNetworkConfigV1Alpha1 {
	document := k8s.NewKubeNetworkConfigV1Alpha1()
	document.NetworkPodSubnets = []meta.Prefix{{Prefix: pods}}
	document.NetworkServiceSubnets = []meta.Prefix{{Prefix: services}}
	return document
}
