package ingress

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
)

// Service names what listens on a port.
type Service string

// The services that a cluster's machines connect to.
const (
	TalosAPI  Service = "the Talos API"
	Trustd    Service = "trustd"
	Etcd      Service = "etcd"
	APIServer Service = "the API server"
	Kubelet   Service = "the kubelet"
	Flannel   Service = "Flannel"
)

// Needed omits the Talos API, to which control planes connect only to forward the requests of clients.
func Needed(all []Closure) []Closure {
	return slices.DeleteFunc(all, func(c Closure) bool { return c.Service == TalosAPI })
}

// group is a set of machines, by role.
type group struct{ controlPlanes, workers bool }

func (g group) has(controlPlane bool) bool {
	if controlPlane {
		return g.controlPlanes
	}
	return g.workers
}

// flow is a kind of connection between machines. A port of zero is not in use.
type flow struct {
	service  Service
	from, to group
	protocol nethelpers.Protocol
	ports    []uint16
}

// flows lists the connections to a machine, the most important first. They follow Talos's guide to the ingress firewall.
func flows(to Host, flannelPort uint16) []flow {
	const tcp, udp = nethelpers.ProtocolTCP, nethelpers.ProtocolUDP
	controlPlanes, workers, all := group{controlPlanes: true}, group{workers: true}, group{true, true}
	return []flow{
		{Etcd, controlPlanes, controlPlanes, tcp, []uint16{constants.EtcdClientPort, constants.EtcdPeerPort}},
		{Trustd, workers, controlPlanes, tcp, []uint16{constants.TrustdPort}},
		{APIServer, all, controlPlanes, tcp, []uint16{to.apiPort}},
		{Kubelet, controlPlanes, all, tcp, []uint16{constants.KubeletPort}},
		{Flannel, all, all, udp, []uint16{flannelPort}},
		{TalosAPI, controlPlanes, all, tcp, []uint16{constants.ApidPort}},
	}
}

// Machine is the source of connections.
type Machine struct {
	Name         string
	ControlPlane bool
	// Addresses is empty if they are not known. Only a port that is closed to everyone then shuts the machine out.
	Addresses []netip.Addr
	// Host is nil if its config is not known.
	Host *Host
}

// Cluster evaluates firewalls against a cluster's machines. It evaluates equal firewalls once, and is not safe for concurrent use.
type Cluster struct {
	machines    []Machine
	flannelPort uint16
	known       map[[2]string][]Closure
}

// NewCluster returns a Cluster of the machines.
func NewCluster(machines []Machine) *Cluster {
	c := &Cluster{machines: machines, known: map[[2]string][]Closure{}}
	for _, m := range machines {
		if m.Host != nil {
			c.flannelPort = cmp.Or(c.flannelPort, m.Host.flannelPort)
		}
	}
	return c
}

// Closed returns what the firewall of the named machine closes to other machines.
func (c *Cluster) Closed(name string, h Host) []Closure { return c.Closes(name, Host{}, h) }

// Closes returns what is open under before, and closed under after.
func (c *Cluster) Closes(name string, before, after Host) []Closure {
	if !after.Filters() || before.key == after.key {
		return nil
	}
	pair := [2]string{before.key, after.key}
	if _, evaluated := c.known[pair]; !evaluated {
		c.known[pair] = c.evaluate(before, after)
	}
	// The firewall does not filter a machine's connections to itself.
	return slices.DeleteFunc(slices.Clone(c.known[pair]), func(one Closure) bool {
		return len(one.Sources) == 1 && one.Sources[0].Name == name
	})
}

func (c *Cluster) evaluate(before, after Host) (found []Closure) {
	earlier := flows(before, c.flannelPort)
	for n, f := range flows(after, c.flannelPort) {
		if !f.to.has(after.controlPlane) || f.ports[0] == 0 {
			continue
		}
		closure := Closure{Service: f.service, protocol: f.protocol, allPorts: f.ports, blocks: after.blocks}
		for _, from := range c.machines {
			if !f.from.has(from.ControlPlane) {
				continue
			}
			closure.clients = append(closure.clients, from)
			for i, port := range f.ports {
				if before.admits(from, f.protocol, earlier[n].ports[i]) && !after.admits(from, f.protocol, port) {
					closure.add(from, port)
				}
			}
		}
		if len(closure.Sources) > 0 {
			closure.text = closure.describe()
			found = append(found, closure)
		}
	}
	return found
}

// ShutOut describes, by machine, a needed port that the firewall of another machine closes to it.
func (c *Cluster) ShutOut() map[string]string {
	found := map[string]string{}
	evaluated := map[string]int{}
	for _, owner := range c.machines {
		// A second machine with the same firewall can only add the first one.
		if owner.Host == nil || evaluated[owner.Host.key] == 2 {
			continue
		}
		evaluated[owner.Host.key]++
		for _, closure := range Needed(c.Closed(owner.Name, *owner.Host)) {
			for _, source := range closure.Sources {
				if source.Name != owner.Name && found[source.Name] == "" {
					found[source.Name] = fmt.Sprintf("the firewall of %s closes %s to it", owner.Name, closure.describePorts())
				}
			}
		}
	}
	return found
}
