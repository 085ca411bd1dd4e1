package ingress

import (
	"net/netip"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/talos/machineconfig/addressing"
)

// Service names what listens on a port.
type Service string

// The services that a cluster's machines and pods connect to.
const (
	TalosAPI  Service = "the Talos API"
	Trustd    Service = "trustd"
	Etcd      Service = "etcd"
	APIServer Service = "the API server"
	Kubelet   Service = "the kubelet"
	Flannel   Service = "Flannel"
	KubeSpan  Service = "KubeSpan"
	HostDNS   Service = "host DNS"
)

// group is a set of machines, by role.
type group struct{ controlPlanes, workers bool }

var controlPlanes, workers, everyone = group{controlPlanes: true}, group{workers: true}, group{true, true}

func (g group) has(controlPlane bool) bool {
	if controlPlane {
		return g.controlPlanes
	}
	return g.workers
}

// need is a kind of connection to one machine. It has neither routes nor pods if the machine does not run the service.
type need struct {
	service  Service
	from     group
	protocol nethelpers.Protocol
	ports    []uint16
	// routes must all be open.
	routes []route
	// pods are the networks from which the machine's own pods connect.
	pods []netip.Prefix
}

// route has the addresses at which a client may reach a service.
type route struct {
	targets []target
	// alternatives is set if one open target is enough. Otherwise, it is not known which one is used.
	alternatives bool
	// family is set only for Flannel, which chooses its own source address in it.
	family  addressing.Address
	flannel addressing.Flannel
}

type target struct {
	addressing.Destination
	// tunneled is set if a client with KubeSpan reaches it through that. The firewall trusts KubeSpan's link.
	tunneled bool
}

// sources returns the addresses from which a machine may connect to a target.
func (r route) sources(from Machine, t target) []addressing.Address {
	if r.family.Within.IsValid() {
		return r.flannel.Sources(from.Addresses, r.family)
	}
	return t.Sources(from.Addresses)
}

// listener is a machine with one of its configs, as the destination of connections.
type listener struct {
	Host
	addresses []addressing.Address
	cluster   *Cluster
}

// needs lists the connections to the machine, the most important first. The ports follow Talos's guide to the ingress firewall.
func (l listener) needs() []need {
	const tcp, udp = nethelpers.ProtocolTCP, nethelpers.ProtocolUDP
	node := l.Addressing.Node(l.addresses)
	// Discovery publishes every address, and a client of the Talos API may name any.
	anyAddress := l.anyOf(slices.Concat(node.Addresses, l.addresses))
	var etcd, trustd, apiServer []route
	if l.controlPlane {
		etcd = []route{l.routeTo(l.Addressing.Etcd(l.addresses))}
		trustd = []route{l.anyOf(slices.Concat(node.Addresses, l.ownEndpoint()))}
		if l.discovery {
			trustd = []route{anyAddress}
		}
		// The Service "kubernetes" leads to the Node's address. Only KubePrism can do without the cluster endpoint.
		apiServer = []route{l.routeTo(node)}
		if endpoint := l.ownEndpoint(); endpoint != nil && !l.kubePrism {
			apiServer = append(apiServer, l.anyOf(endpoint))
		}
	}
	overlay := l.cluster.overlay
	if l.controlPlane {
		overlay = l.overlay
	}
	return []need{
		{Etcd, controlPlanes, tcp, []uint16{constants.EtcdClientPort, constants.EtcdPeerPort}, etcd, nil},
		l.kubeSpanNeed(),
		{Trustd, workers, tcp, []uint16{constants.TrustdPort}, trustd, nil},
		{APIServer, everyone, tcp, []uint16{l.apiPort}, apiServer, l.podsOf(APIServer)},
		{Kubelet, controlPlanes, tcp, []uint16{constants.KubeletPort}, []route{l.routeTo(node)}, nil},
		{Flannel, everyone, udp, []uint16{overlay.port}, l.flannelRoutes(overlay), nil},
		{HostDNS, group{}, udp, []uint16{dnsPort}, nil, l.podsOf(HostDNS)},
		{TalosAPI, controlPlanes, tcp, []uint16{constants.ApidPort}, []route{anyAddress}, l.podsOf(TalosAPI)},
	}
}

func (l listener) routeTo(choice addressing.Choice) route {
	r := route{alternatives: choice.Alternatives}
	for _, a := range choice.Addresses {
		t := target{Destination: l.Addressing.Destination(a, l.cluster.links), tunneled: l.tunnels(a)}
		r.targets = xslices.AppendNew(r.targets, t)
	}
	return r
}

func (l listener) anyOf(addresses []addressing.Address) route {
	return l.routeTo(addressing.Choice{Addresses: addresses, Alternatives: true})
}

func (l listener) tunnels(a addressing.Address) bool {
	return l.kubeSpan && !slices.ContainsFunc(l.untunneled, func(network netip.Prefix) bool { return addressing.Covers(network, a.Within) })
}

// ownEndpoint returns the cluster endpoint if it is one of the machine's addresses or virtual IPs, or nil.
func (l listener) ownEndpoint() []addressing.Address {
	own := slices.ContainsFunc(l.addresses, func(a addressing.Address) bool { return a.IP() == l.endpoint })
	if !own && !l.Addressing.IsVirtual(l.endpoint) {
		return nil
	}
	return []addressing.Address{addressing.At(l.endpoint)}
}

func (l listener) flannelRoutes(o overlay) (routes []route) {
	if o.port == 0 {
		return nil
	}
	for _, family := range l.Addressing.Families() {
		tunneled := slices.ContainsFunc(o.flags.Sources(l.addresses, family), l.tunnels)
		routes = append(routes, route{targets: []target{{tunneled: tunneled}}, family: family, flannel: o.flags})
	}
	return routes
}

// kubeSpanNeed follows Talos's controllers/cluster/local_affiliate.go. A peer tries each published endpoint in turn.
func (l listener) kubeSpanNeed() need {
	n := need{service: KubeSpan, from: everyone, protocol: nethelpers.ProtocolUDP, ports: []uint16{constants.KubeSpanDefaultPort}}
	if !l.kubeSpan {
		return n
	}
	endpoints := l.kubeSpanEndpoints.Filter(l.addresses)
	if len(endpoints) == 0 {
		endpoints = l.addresses
	}
	l.kubeSpan = false // The tunnel cannot carry itself.
	n.routes = []route{l.anyOf(endpoints)}
	return n
}
