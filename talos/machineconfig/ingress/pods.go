package ingress

import (
	"net/netip"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"ichor.maesh.dev/internal/helper/xslices"
)

const dnsPort = 53

func (h *Host) readPods(c config.Provider) {
	if network := c.K8sNetworkConfig(); network != nil {
		h.pods = network.PodCIDRs()
	}
	dns := c.NetworkHostDNSConfig()
	h.podsUseDNS = dns != nil && dns.HostDNSEnabled() && dns.ForwardKubeDNSToHost()
}

// podsOf returns the networks from which a machine's own pods connect to one of its services.
//
// Nothing masquerades a connection that stays on its machine, and Talos passes it without a rule only if it goes to
// a pod or service address. The pods of other machines count as those machines.
func (h Host) podsOf(service Service) []netip.Prefix {
	var used bool
	switch service {
	case APIServer:
		used = h.controlPlane // CoreDNS can run there even if no workload may.
	case TalosAPI:
		used = h.podsUseTalosAPI
	case HostDNS:
		used = h.podsUseDNS && !h.blocks // Talos adds this rule itself if the default is to block.
	default:
	}
	if !used {
		return nil
	}
	return h.Addressing.ServiceFamily(h.pods)
}

// admitsPods judges whole networks, because the part that a Node gets is not known.
func (h Host) admitsPods(n need) access {
	if len(n.pods) == 0 {
		return open
	}
	ways := xslices.Map(n.pods, func(network netip.Prefix) access { return h.admits(network, n.protocol, n.ports[0]) })
	return oneOf(ways)
}

// podsLose returns the access of the machine's own pods if the change makes it worse, and otherwise open.
func (ch change) podsLose(earlier, n need) access {
	if now := ch.after.admitsPods(n); now > ch.before.admitsPods(earlier) {
		return now
	}
	return open
}
