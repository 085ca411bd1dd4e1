package ingress

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"ichor.maesh.dev/talos/machineconfig/addressing"
)

// Machine is a member of a cluster.
type Machine struct {
	Name         string
	ControlPlane bool
	// Addresses is empty if nothing is known of them.
	Addresses []addressing.Address
	// Host is its active config, and Next the one that it is to get. Each is nil if it is not known.
	Host, Next *Host
	// Returning is set if it shows no addresses because Ichor is changing it. A doubt about them waits for its return.
	Returning bool
	// PodsWithheld is set if no message may show the pod networks, because they depend on an encrypted patch.
	PodsWithheld bool
}

func (m Machine) mayUseKubeSpan() bool {
	h := cmp.Or(m.Host, m.Next)
	return h == nil || h.kubeSpan
}

// Cluster evaluates firewalls against a cluster's machines. It evaluates equal firewalls on equal networks
// once, and is not safe for concurrent use.
type Cluster struct {
	machines []Machine
	byName   map[string]Machine
	// links are the networks of all machines' links.
	links        []netip.Prefix
	overlay      overlay
	known        map[string][]Closure
	podsWithheld bool
}

// NewCluster returns a Cluster of the machines.
func NewCluster(machines []Machine) *Cluster {
	c := &Cluster{byName: map[string]Machine{}, known: map[string][]Closure{}}
	for _, m := range machines {
		if len(m.Addresses) == 0 {
			m.Addresses = addressing.Unknown()
		}
		c.machines = append(c.machines, m)
		c.byName[m.Name] = m
		c.podsWithheld = c.podsWithheld || m.PodsWithheld
		if m.Host != nil && c.overlay.port == 0 {
			c.overlay = m.Host.overlay
		}
		for _, a := range m.Addresses {
			if a.Network.IsValid() && !a.Network.IsSingleIP() && !slices.Contains(c.links, a.Network) {
				c.links = append(c.links, a.Network)
			}
		}
	}
	return c
}

// Needed omits the Talos API, unless pods use it. Control planes connect to it only to forward the requests of clients.
func Needed(all []Closure) []Closure {
	return slices.DeleteFunc(all, func(c Closure) bool { return c.Service == TalosAPI && !c.Pods })
}

// Closed returns what the firewall of one of the machines is certain to close to other machines or to its pods.
func (c *Cluster) Closed(name string, h Host) []Closure {
	return slices.DeleteFunc(c.compare(change{name: name, after: h}), func(one Closure) bool { return one.doubtful })
}

// Closes returns what a change of one machine's config closes, or may close.
func (c *Cluster) Closes(name string, before, after Host) []Closure {
	return c.compare(change{name: name, before: before, after: after, planned: true})
}

// change is two configs of a machine.
type change struct {
	name          string
	before, after Host
	// planned is set if the other machines get their next configs too.
	planned bool
}

func (c *Cluster) compare(ch change) (found []Closure) {
	if !ch.after.Filters() {
		return nil
	}
	addresses := c.byName[ch.name].Addresses
	earlier := listener{ch.before, addresses, c}.needs()
	for i, n := range (listener{ch.after, addresses, c}).needs() {
		if len(n.routes) == 0 && len(n.pods) == 0 {
			continue
		}
		key := fmt.Sprint(ch.before.key, earlier[i], ch.after.key, n)
		closures, evaluated := c.known[key]
		if !evaluated {
			closures = c.evaluate(ch.after, n, ch.podsLose(earlier[i], n), func(from Machine, port int) (before, after verdict) {
				return ch.before.judge(from, earlier[i], earlier[i].ports[port]), ch.after.judge(from, n, n.ports[port])
			})
			for j := range closures {
				closures[j].key = key
			}
			c.known[key] = closures
		}
		if n.service == KubeSpan && len(closures) > 0 {
			closures = c.evaluateKubeSpan(ch, earlier[i], n)
		}
		found = append(found, closures...)
	}
	// The firewall does not filter a machine's connections to itself.
	for i, one := range found {
		if len(one.Sources) == 1 && one.Sources[0].Name == ch.name {
			found[i].Sources = nil
		}
	}
	return slices.DeleteFunc(found, func(one Closure) bool { return len(one.Sources) == 0 && !one.Pods })
}

// evaluate returns a Closure for the clients that lose a port, and one for those that may. pods is the access
// to which the machine's own pods fall, or open. judge takes the index of a port.
func (c *Cluster) evaluate(h Host, n need, pods access, judge func(from Machine, port int) (before, after verdict)) (found []Closure) {
	clients := slices.DeleteFunc(slices.Clone(c.machines), func(m Machine) bool { return !n.from.has(m.ControlPlane) })
	if len(c.machines) == 1 {
		clients = nil // Its connections to itself are not filtered, so no rule needs its address.
	}
	byAccess := map[access]*Closure{closed: {Service: n.service}, doubtful: {Service: n.service, doubtful: true}}
	for _, from := range clients {
		for i, port := range n.ports {
			before, after := judge(from, i)
			postponed := after.access == doubtful && from.Returning
			if after.worseThan(before) && !postponed {
				byAccess[after.access].add(from, port, after)
			}
		}
	}
	if pods != open {
		byAccess[pods].Pods = true
		byAccess[pods].addPort(n.ports[0], pods == closed)
	}
	for _, closure := range []*Closure{byAccess[closed], byAccess[doubtful]} {
		if len(closure.Sources) > 0 || closure.Pods {
			closure.protocol = n.protocol
			closure.advice = closure.advise(h, n, clients, c.podsWithheld)
			found = append(found, *closure)
		}
	}
	return found
}

// refusesOutright reports whether a port is closed to a machine whichever address or tunnel it takes.
func (h Host) refusesOutright(from Machine, n need, port uint16) bool {
	tunneled := h.kubeSpan && from.mayUseKubeSpan()
	return !tunneled && n.service != KubeSpan && h.refusesAll(from, n.protocol, port)
}

// evaluateKubeSpan judges pairs of machines, because a tunnel needs an open port at only one of its ends.
func (c *Cluster) evaluateKubeSpan(ch change, earlier, n need) []Closure {
	owner := c.byName[ch.name]
	pair := func(h Host, n need, peer Machine, config *Host) verdict {
		if config == nil || peer.Name == owner.Name {
			return h.judge(peer, n, n.ports[0])
		}
		if !config.kubeSpan {
			return verdict{}
		}
		v := h.judge(peer, n, n.ports[0])
		reverse := listener{*config, peer.Addresses, c}.kubeSpanNeed()
		back := config.judge(owner, reverse, n.ports[0])
		v.access = min(v.access, back.access)
		v.proven = v.proven && back.proven
		return v
	}
	return c.evaluate(ch.after, n, open, func(peer Machine, _ int) (before, after verdict) {
		active := cmp.Or(peer.Host, peer.Next)
		next := active
		if ch.planned {
			next = cmp.Or(peer.Next, peer.Host)
		}
		return pair(ch.before, earlier, peer, active), pair(ch.after, n, peer, next)
	})
}

// Exclusion describes a needed port that the firewall of another machine closes to a machine.
type Exclusion struct {
	// Selected is one that is closed to the address that the machine uses for it.
	Selected string
	// Outright is one that is closed to all of its addresses.
	Outright string
}

// ShutOut returns the exclusions by machine.
func (c *Cluster) ShutOut() map[string]Exclusion {
	found := map[string]Exclusion{}
	evaluated := map[string]int{}
	for _, owner := range c.machines {
		if owner.Host == nil {
			continue
		}
		for _, closure := range Needed(c.Closed(owner.Name, *owner.Host)) {
			// A second machine with the same closure can only add the first one.
			evaluated[closure.key]++
			if evaluated[closure.key] <= 2 || closure.Service == KubeSpan {
				closure.exclude(owner.Name, found)
			}
		}
	}
	return found
}
