package model

import (
	"cmp"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"time"

	"ichor.maesh.dev/kube"
)

// vipSession is how long a machine that stops without resigning keeps its place in the election.
const vipSession = time.Minute

// MistypedEndpoint is a host at which nothing serves the API.
const MistypedEndpoint = "10.0.99.10"

// candidate is a control plane in the election for a virtual IP. The first one for an address holds it.
type candidate struct {
	m       *Machine
	vip     string
	boot    int
	renewed time.Time
}

// electVIP follows Talos: the holder resigns when it goes down or its API server's pod status is
// deleted, but not when that server restarts or crashes. A new candidate needs an etcd lease, which
// an alarm refuses.
func (c *Cluster) electVIP() {
	now := c.now()
	c.vipQueue = slices.DeleteFunc(c.vipQueue, func(q candidate) bool {
		resigned := q.m.Powered && q.m.Stage != StageAway && (q.m.Boot != q.boot || q.m.GoingDown() || q.m.Service != "Running" || q.m.servedVIP() != q.vip)
		return resigned || now.Sub(q.renewed) >= vipSession
	})
	for _, m := range c.Machines {
		if !m.Up() || m.servedVIP() == "" || m.Service != "Running" || m.Etcd == nil || m.Learner || !m.Etcd.QuorumFor(m) {
			continue
		}
		if n := slices.IndexFunc(c.vipQueue, func(q candidate) bool { return q.m == m }); n >= 0 {
			c.vipQueue[n].renewed = now
		} else if len(m.Etcd.Alarms) == 0 {
			c.vipQueue = append(c.vipQueue, candidate{m, m.Active.vip, m.Boot, now})
		}
		c.ReserveVIP(m.Active.vip)
	}
}

// ReserveVIP makes an address one that answers only while a control plane holds it.
func (c *Cluster) ReserveVIP(address string) {
	if !slices.Contains(c.vips, address) {
		c.vips = append(c.vips, address)
	}
}

// VIPHolder returns the machine that holds the virtual IP, or nil.
func (c *Cluster) VIPHolder() *Machine {
	if len(c.vipQueue) == 0 {
		return nil
	}
	return c.holderOf(c.vipQueue[0].vip)
}

func (c *Cluster) holderOf(vip string) *Machine {
	n := slices.IndexFunc(c.vipQueue, func(q candidate) bool { return q.vip == vip })
	if n < 0 || !c.vipQueue[n].m.Up() || c.vipQueue[n].m.Boot != c.vipQueue[n].boot {
		return nil
	}
	return c.vipQueue[n].m
}

// deletePodStatuses is what Talos does when the kubelet stops.
func (m *Machine) deletePodStatuses() {
	if c := m.Cluster; c.holderOf(m.servedVIP()) == m && !m.API.Status.Started.IsZero() && m.KubeletVerified() {
		c.vipQueue = slices.DeleteFunc(c.vipQueue, func(q candidate) bool { return q.m == m })
	}
	m.API.Status, m.API.refreshed = APIServer{}.Status, m.now()
}

// EndpointServes reports whether a client of the URL reaches a ready API server. A host that is
// neither a machine nor a virtual IP is a load balancer, unless it is dead or mistyped.
func (c *Cluster) EndpointServes(endpoint string) bool { return c.dialEndpoint(endpoint) == nil }

func (c *Cluster) dialEndpoint(endpoint string) error {
	const refused = unavailable("connection refused")
	address, err := url.Parse(endpoint)
	if err != nil || address.Hostname() == c.DeadEndpoint || address.Hostname() == MistypedEndpoint {
		return refused
	}
	host := cmp.Or(c.EndpointNames[address.Hostname()], address.Hostname())
	m := c.find(func(m *Machine) bool { return m.IP == host })
	if slices.Contains(c.vips, host) {
		m = c.holderOf(host)
		if m == nil || m.Active.vip != host {
			return refused
		}
	}
	if !c.Served() || m != nil && (!m.Serves() || m.Partitioned) {
		return refused
	}
	if m != nil && !m.namesEndpoint(address.Hostname()) {
		return fmt.Errorf("%w: %w", kube.ErrUnavailable, kube.ErrOtherName)
	}
	return nil
}

// cutOff reports whether the machine has no route to any control plane.
func (m *Machine) cutOff() bool {
	if m.Partitioned || m.Active == nil || len(m.Active.blackholes) == 0 {
		return m.Partitioned
	}
	return m.Cluster.find(func(cp *Machine) bool {
		ip, _ := netip.ParseAddr(cp.IP) // the zero value is in no network
		return cp.ControlPlane() && cp.Configured() && (cp == m || !slices.ContainsFunc(m.Active.blackholes, func(p netip.Prefix) bool { return p.Contains(ip) }))
	}) == nil
}
