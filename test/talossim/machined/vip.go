package machined

import (
	"net/netip"
	"sync"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"ichor.maesh.dev/test/talossim/kubeapi"
	"ichor.maesh.dev/test/talossim/world"
)

// vipSession is how long a machine that stops without resigning keeps its place in the election.
const vipSession = time.Minute

// virtualIP campaigns for the machine's virtual IP (controllers/network/operator/vip.go). The holder
// resigns when etcd stops, the machine goes down or the API server's pod status is deleted. It does
// not resign when its API server restarts or crashes.
type virtualIP struct {
	m *Machine

	mu      sync.Mutex
	address netip.Addr // invalid unless the machine is a candidate
	held    bool
	relay   *world.Relay
}

// vipOf returns the first virtual IP of a config, or the zero value.
func vipOf(p config.Provider) (vip netip.Addr) {
	if vips := p.NetworkVirtualIPConfigs(); len(vips) > 0 {
		return vips[0].VIP()
	}
	for _, device := range p.Machine().Network().Devices() {
		if device.VIPConfig() != nil {
			vip, _ = netip.ParseAddr(device.VIPConfig().IP()) // validated with the config
			return vip
		}
	}
	return vip
}

// sync follows the config and the election.
func (v *virtualIP) sync(p config.Provider) {
	v.mu.Lock()
	defer v.mu.Unlock()
	m, wanted := v.m, vipOf(p)
	if wanted != v.address || !m.etcd.isRunning() || m.status.leaving() {
		v.resignLocked()
	}
	election := m.cfg.World.VIPs
	if wanted.IsValid() && m.etcd.isHealthy() && !m.status.leaving() && !m.cfg.World.Network.Link(m.cfg.Address).Partitioned() {
		if !v.address.IsValid() {
			election.Resign(wanted, m.cfg.Address) // an earlier boot's session
		}
		v.address = wanted
		if election.IsCandidate(wanted, m.cfg.Address) || v.obtainsLease() {
			election.Campaign(wanted, m.cfg.Address, max(m.pace.Of(vipSession), workFloor))
		}
	}
	holder, _ := election.Holder(v.address)
	v.hold(holder == m.cfg.Address)
}

// obtainsLease reports whether etcd grants the lease that a new session needs. During an alarm it
// grants none, but still renews those that exist.
func (v *virtualIP) obtainsLease() bool {
	c, err := v.m.etcdLocalClient()
	if err != nil {
		return false
	}
	defer c.Close() //nolint:errcheck // the lease expires
	ctx, cancel := v.m.pace.Within(v.m.ctx, workFloor)
	defer cancel()
	_, err = c.Grant(ctx, int64(vipSession/time.Second))
	return err == nil
}

// apiServerStatusDeleted makes the holder resign. Other candidates keep their place.
func (v *virtualIP) apiServerStatusDeleted() {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.held {
		v.resignLocked()
	}
}

func (v *virtualIP) resignLocked() {
	if v.address.IsValid() {
		v.hold(false)
		v.m.cfg.World.VIPs.Resign(v.address, v.m.cfg.Address)
		v.address = netip.Addr{}
	}
}

// gone ends the boot. The session remains until it expires.
func (v *virtualIP) gone() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.hold(false)
}

// hold adds or removes the address. Only a loopback address is also served.
func (v *virtualIP) hold(held bool) {
	m := v.m
	if held && v.relay == nil && v.address.IsLoopback() && m.ctx.Err() == nil {
		// This fails until the previous holder has noticed its loss; the next sync tries again.
		v.relay, _ = world.OpenRelay(netip.AddrPortFrom(v.address, kubeapi.Port).String(),
			[]string{netip.AddrPortFrom(m.cfg.Address, kubeapi.Port).String()})
	}
	if !held && v.relay != nil {
		v.relay.Close()
		v.relay = nil
	}
	if held == v.held {
		return
	}
	if v.held = held; held {
		m.publishAddresses(v.address)
	} else {
		m.publishAddresses()
	}
}
