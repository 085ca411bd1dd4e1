package ingress

import (
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"ichor.maesh.dev/talos/machineconfig/addressing"
)

// Join says whether a new control plane finds etcd. A higher value is worse.
type Join int

// The results of [Cluster.EtcdJoin].
const (
	// JoinWorks is also the result if nothing suggests otherwise.
	JoinWorks Join = iota
	JoinMayFail
	JoinFails
)

// publishesOtherAddresses reports whether Kubernetes may list another address of a control plane than its Node's.
func publishesOtherAddresses(c config.Provider) bool {
	if server := c.K8sAPIServerConfig(); server != nil && len(server.ExtraArgs()["advertise-address"]) > 0 {
		return true
	}
	if node := c.K8sNodeConfig(); node != nil && node.SkipNodeRegistration() {
		return true
	}
	return c.Cluster() != nil && c.Cluster().Discovery().Enabled() && c.Cluster().Discovery().Registries().Kubernetes().Enabled()
}

// EtcdJoin reports whether etcd listens on an address that a new member can learn.
//
// A new member does not know etcd's advertised addresses. It tries the cluster endpoint, the endpoints of the
// Service "kubernetes", and the addresses from discovery. See Talos's internal/pkg/etcd/endpoints.go.
func (c *Cluster) EtcdJoin() Join {
	var members []Join
	for _, m := range c.machines {
		if m.ControlPlane {
			members = append(members, m.join())
		}
	}
	if len(members) < 2 {
		return JoinWorks
	}
	return slices.Min(members)
}

// join judges the machine as the member that another one asks.
func (m Machine) join() Join {
	h := m.Host
	if h == nil || h.joinsOtherwise || len(h.Addressing.EtcdListening.Subnets) == 0 {
		return JoinWorks
	}
	listening := h.Addressing.EtcdListening
	// A virtual IP arrives only after etcd has bound its addresses.
	if h.endpoint.IsValid() && !h.Addressing.IsVirtual(h.endpoint) && !listening.Misses(addressing.At(h.endpoint)) {
		return JoinWorks
	}
	node := h.Addressing.Node(m.Addresses).Addresses
	mayMiss := func(a addressing.Address) bool { return len(listening.Filter([]addressing.Address{a})) == 0 }
	if !slices.ContainsFunc(node, mayMiss) {
		return JoinWorks
	}
	inDoubt := func(a addressing.Address) bool {
		return !listening.Misses(a) || a.Withheld || a.IsGuess() && !h.Addressing.Selects(a.IP())
	}
	// A name may resolve to the address of a member.
	if !h.endpoint.IsValid() || slices.ContainsFunc(node, inDoubt) {
		return JoinMayFail
	}
	return JoinFails
}
