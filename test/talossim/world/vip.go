package world

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"k8s.io/utils/clock"
)

// VIPs elects the holders of virtual IPs. Like Talos's etcd election, it is a queue: the earliest
// candidate whose session has not expired holds the address.
type VIPs struct {
	clk clock.Clock

	mu     sync.Mutex
	queues map[netip.Addr][]candidate
}

type candidate struct {
	machine netip.Addr
	expires time.Time
}

// Campaign enters a machine into the election, or renews its session.
func (v *VIPs) Campaign(vip, machine netip.Addr, session time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	queue, renewed := v.live(vip), candidate{machine, v.clk.Now().Add(session)}
	if n := slices.IndexFunc(queue, func(c candidate) bool { return c.machine == machine }); n >= 0 {
		queue[n] = renewed
		return
	}
	v.queues[vip] = append(queue, renewed)
}

// IsCandidate reports whether a machine has a session that has not expired.
func (v *VIPs) IsCandidate(vip, machine netip.Addr) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return slices.ContainsFunc(v.live(vip), func(c candidate) bool { return c.machine == machine })
}

// Resign takes a machine out of the election.
func (v *VIPs) Resign(vip, machine netip.Addr) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.queues[vip] = slices.DeleteFunc(v.queues[vip], func(c candidate) bool { return c.machine == machine })
}

// Holder returns the machine that holds an address, or the zero value. isVIP is false for an
// address that no machine has ever campaigned for.
func (v *VIPs) Holder(vip netip.Addr) (holder netip.Addr, isVIP bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if _, isVIP = v.queues[vip]; isVIP && len(v.live(vip)) > 0 {
		holder = v.queues[vip][0].machine
	}
	return holder, isVIP
}

func (v *VIPs) live(vip netip.Addr) []candidate {
	v.queues[vip] = slices.DeleteFunc(v.queues[vip], func(c candidate) bool { return !v.clk.Now().Before(c.expires) })
	return v.queues[vip]
}
