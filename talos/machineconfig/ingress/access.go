package ingress

import (
	"net/netip"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"

	"ichor.maesh.dev/talos/machineconfig/addressing"
)

// access says whether a new connection passes a firewall. A higher value is worse.
type access int

const (
	open access = iota
	// doubtful means that it depends on an address that is not known.
	doubtful
	closed
)

// admits judges a source in a subnet. It follows Talos's controllers/network/nftables_chain_config.go. If the
// default is to block, one rule must list the source. Otherwise, every rule for the port must list it.
func (h Host) admits(source netip.Prefix, protocol nethelpers.Protocol, port uint16) access {
	best, worst := closed, open
	for _, r := range h.rules {
		if r.covers(protocol, port) {
			listed := r.lists(source)
			best = min(best, listed)
			worst = max(worst, listed)
		}
	}
	if h.blocks {
		return best
	}
	return worst
}

func (r rule) covers(protocol nethelpers.Protocol, port uint16) bool {
	return r.protocol == protocol && slices.ContainsFunc(r.ports, func(span [2]uint16) bool { return span[0] <= port && port <= span[1] })
}

func (r rule) lists(source netip.Prefix) access {
	covers := func(subnet netip.Prefix) bool { return addressing.Covers(subnet, source) }
	switch {
	case !slices.ContainsFunc(r.subnets, source.Overlaps) || slices.ContainsFunc(r.except, covers):
		return closed
	case slices.ContainsFunc(r.subnets, covers) && !slices.ContainsFunc(r.except, source.Overlaps):
		return open
	}
	return doubtful
}

// refusesAll reports whether a port is closed to every address of a machine.
func (h Host) refusesAll(from Machine, protocol nethelpers.Protocol, port uint16) bool {
	return !slices.ContainsFunc(from.Addresses, func(a addressing.Address) bool { return h.admits(a.Within, protocol, port) != closed })
}

// verdict is the access of one machine to one port.
type verdict struct {
	access access
	// sources has the access of each address that the machine may use.
	sources map[netip.Prefix]access
	// outright is set if the port is also closed to the addresses that it is not expected to use.
	outright bool
	// proven is set if the closure does not depend on a guess at the machine's addresses.
	proven bool
}

// worseThan also compares two doubts or two closures, because the address that is lost may be in use.
func (v verdict) worseThan(before verdict) bool {
	if v.access == open || v.access != before.access {
		return v.access > before.access
	}
	for source, now := range v.sources {
		if now > before.sources[source] {
			return true
		}
	}
	return v.outright && !before.outright
}

// judge evaluates the connection from a machine to one port of a need.
func (h Host) judge(from Machine, n need, port uint16) verdict {
	v := verdict{sources: map[netip.Prefix]access{}}
	guessed := false
	for _, r := range n.routes {
		var targets []access
		for _, t := range r.targets {
			if t.tunneled && from.mayUseKubeSpan() {
				targets = append(targets, open)
				continue
			}
			var sources []access
			for _, source := range r.sources(from, t) {
				v.sources[source.Within] = h.admits(source.Within, n.protocol, port)
				sources = append(sources, v.sources[source.Within])
				guessed = guessed || source.IsGuess()
			}
			if len(sources) > 0 {
				targets = append(targets, oneOf(sources))
			}
		}
		switch {
		case len(targets) == 0: // The machine lacks the address family, which no rule can change.
		case r.alternatives:
			v.access = max(v.access, slices.Min(targets))
		default:
			v.access = max(v.access, oneOf(targets))
		}
	}
	v.outright = v.access == closed && h.refusesOutright(from, n, port)
	v.proven = v.access == closed && (!guessed || h.refusesAll(Machine{Addresses: addressing.Unknown()}, n.protocol, port))
	return v
}

// oneOf returns the access of a connection that takes an unknown one of several ways.
func oneOf(ways []access) access {
	if slices.Min(ways) == slices.Max(ways) {
		return ways[0]
	}
	return doubtful
}

// ClusterSubnets returns the subnets that the rules admit to etcd and the kubelet. Only machines need those ports, so they show the cluster's network.
func (h Host) ClusterSubnets() (subnets []netip.Prefix) {
	for _, r := range h.rules {
		if r.covers(nethelpers.ProtocolTCP, constants.EtcdPeerPort) || r.covers(nethelpers.ProtocolTCP, constants.KubeletPort) {
			subnets = append(subnets, r.subnets...)
		}
	}
	return subnets
}
