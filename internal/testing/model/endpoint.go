package model

import (
	"net/netip"
	"net/url"
	"slices"
	"time"
)

// vipSession is how long a machine that stops without resigning keeps its place in the election.
const vipSession = time.Minute

// candidate is a control plane in the election for the virtual IP. The first one holds it.
type candidate struct {
	m       *Machine
	boot    int
	renewed time.Time
}

// electVIP follows Talos: the holder resigns when it goes down or its API server's pod status is
// deleted, but not when that server restarts or crashes. A new candidate needs an etcd lease, which
// an alarm refuses.
func (c *Cluster) electVIP() {
	now := c.now()
	c.vipQueue = slices.DeleteFunc(c.vipQueue, func(q candidate) bool {
		resigned := q.m.Powered && q.m.Stage != StageAway && (q.m.Boot != q.boot || q.m.GoingDown() || q.m.Service != "Running" || q.m.Active == nil || q.m.Active.vip == "")
		return resigned || now.Sub(q.renewed) >= vipSession
	})
	for _, m := range c.Machines {
		if !m.Up() || m.Active.vip == "" || m.Service != "Running" || m.Etcd == nil || m.Learner || !m.Etcd.QuorumFor(m) {
			continue
		}
		if n := slices.IndexFunc(c.vipQueue, func(q candidate) bool { return q.m == m }); n >= 0 {
			c.vipQueue[n].renewed = now
		} else if len(m.Etcd.Alarms) == 0 {
			c.vipQueue = append(c.vipQueue, candidate{m, m.Boot, now})
		}
		if !slices.Contains(c.vips, m.Active.vip) {
			c.vips = append(c.vips, m.Active.vip)
		}
	}
}

// VIPHolder returns the machine that holds the virtual IP, or nil.
func (c *Cluster) VIPHolder() *Machine {
	if len(c.vipQueue) == 0 || !c.vipQueue[0].m.Up() || c.vipQueue[0].m.Boot != c.vipQueue[0].boot {
		return nil
	}
	return c.vipQueue[0].m
}

// deletePodStatuses is what Talos does when the kubelet stops.
func (m *Machine) deletePodStatuses() {
	if c := m.Cluster; c.VIPHolder() == m && !m.API.Status.Started.IsZero() && m.KubeletVerified() {
		c.vipQueue = c.vipQueue[1:]
	}
	m.API.Status, m.API.refreshed = APIServer{}.Status, m.now()
}

// EndpointServes reports whether a client of the URL reaches a ready API server. A host that is
// neither a machine nor a virtual IP is a load balancer, unless it is DeadEndpoint.
func (c *Cluster) EndpointServes(endpoint string) bool {
	address, err := url.Parse(endpoint)
	if err != nil || address.Hostname() == c.DeadEndpoint {
		return false
	}
	host := address.Hostname()
	m := c.find(func(m *Machine) bool { return m.IP == host })
	if slices.Contains(c.vips, host) {
		if m = c.VIPHolder(); m == nil || m.Active.vip != host {
			return false
		}
	}
	return c.Served() && (m == nil || m.Serves() && !m.Partitioned)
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
