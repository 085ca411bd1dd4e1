// Package ingress finds the connections of a cluster's machines and pods that Talos's ingress firewall drops.
//
// The firewall passes established connections, so a closed port often does no harm until the next boot.
package ingress

import (
	"fmt"
	"net/netip"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/types/network"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"

	"ichor.maesh.dev/talos/machineconfig/addressing"
)

// linuxVXLANPort is the port that Flannel uses unless its config names one.
const linuxVXLANPort = 8472

// Host is what a machine's config says about its connections. The zero Host has no firewall.
type Host struct {
	// Addressing selects the addresses of its services.
	Addressing addressing.Settings

	controlPlane bool
	// blocks is set if the default action is to block.
	blocks bool
	rules  []rule
	// ruleNames are the names of its NetworkRuleConfig documents.
	ruleNames []string
	// destinations identifies the links that accept only some destination addresses, or is empty.
	destinations string
	// key is equal for hosts with the same firewall.
	key string

	// pods are the pod networks. podsUseDNS is set if CoreDNS forwards to the machine's DNS server.
	pods       []netip.Prefix
	podsUseDNS bool

	kubeSpan bool
	// kubeSpanEndpoints selects the addresses at which peers open tunnels. No tunnel carries the networks in untunneled.
	kubeSpanEndpoints addressing.Selection
	untunneled        []netip.Prefix

	// The remaining fields are zero on a worker. endpoint is also zero if the cluster endpoint is a name.
	apiPort              uint16
	endpoint             netip.Addr
	kubePrism, discovery bool
	overlay              overlay
	podsUseTalosAPI      bool
	// joinsOtherwise is set if a new etcd member may learn other addresses than those of the Nodes and the endpoint.
	joinsOtherwise bool
}

// overlay is the config of Talos's Flannel. It is zero for another CNI.
type overlay struct {
	port  uint16
	flags addressing.Flannel
}

type rule struct {
	protocol        nethelpers.Protocol
	ports           [][2]uint16
	subnets, except []netip.Prefix
}

// HostOf reads a config, which may be nil.
func HostOf(c config.Provider) Host {
	if c == nil || c.Machine() == nil {
		return Host{}
	}
	h := Host{Addressing: addressing.Of(c), controlPlane: c.Machine().Type().IsControlPlane()}
	h.readKubeSpan(c)
	h.readPods(c)
	if h.controlPlane {
		h.readControlPlane(c)
	}
	for _, document := range c.Documents() {
		if named, is := document.(*network.RuleConfigV1Alpha1); is {
			h.ruleNames = append(h.ruleNames, named.Name())
		}
	}
	for _, link := range c.NetworkLinkIngressConfigs() {
		if addresses := link.DestinationAddresses(); addresses != nil { // The default is every address of the machine.
			h.destinations += fmt.Sprintln(link.Name(), addresses)
		}
	}
	firewall := c.NetworkRules()
	h.blocks = firewall.DefaultAction() == nethelpers.DefaultActionBlock
	for _, r := range firewall.Rules() {
		h.rules = append(h.rules, rule{r.Protocol(), r.PortRanges(), r.Subnets(), r.ExceptSubnets()})
	}
	if h.Filters() {
		h.key = h.identify()
	}
	return h
}

func (h *Host) readKubeSpan(c config.Provider) {
	span := c.NetworkKubeSpanConfig()
	h.kubeSpan = span != nil && span.Enabled()
	if h.kubeSpan && span.Filters() != nil {
		h.kubeSpanEndpoints = addressing.Selection{Subnets: span.Filters().Endpoints(), External: true}
		h.untunneled = span.Filters().ExcludeAdvertisedNetworks()
	}
}

func (h *Host) readControlPlane(c config.Provider) {
	h.kubePrism = c.K8sKubePrismConfig() != nil
	h.discovery = len(c.DiscoveryServiceConfigs()) > 0
	if cluster := c.K8sClusterConfig(); cluster != nil && cluster.ClusterEndpoint() != nil {
		h.endpoint, _ = netip.ParseAddr(cluster.ClusterEndpoint().Hostname())
	}
	if server := c.K8sAPIServerConfig(); server != nil {
		h.apiPort = uint16(server.APIPort())
	}
	h.podsUseTalosAPI = c.K8sTalosAPIAccessConfig() != nil
	h.joinsOtherwise = h.discovery || c.StaticEndpointsConfig() != nil || publishesOtherAddresses(c)
	if flannel := c.K8sFlannelCNIConfig(); flannel != nil && flannel.BackendType() == "vxlan" {
		h.overlay = overlay{flannel.BackendPort().ValueOr(linuxVXLANPort), addressing.FlannelWith(flannel.ExtraArgs())}
	}
}

func (h Host) identify() string {
	key := fmt.Sprint(h.blocks, h.kubeSpan, h.ruleNames, h.pods)
	for _, r := range h.rules {
		key += fmt.Sprint(r.protocol, r.ports, r.subnets, r.except)
	}
	return key
}

// Filters reports whether the machine has a firewall.
func (h Host) Filters() bool { return h.blocks || len(h.rules) > 0 }
