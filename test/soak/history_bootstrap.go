package soak

import "time"

// These are values of spec.network. The first one contains the address of every machine.
const (
	overlappingNetwork = "{serviceSubnets: [10.0.0.0/16]}"
	correctedNetwork   = "{serviceSubnets: [172.20.0.0/16]}"
)

// stalledBootstrap is a stage of the small scope. It is not among the [works], because a commit cannot start it.
const stalledBootstrap = "stalled bootstrap"

func (c *wantedCluster) networkSpec() string {
	if c.network == "" {
		return ""
	}
	return "  network: " + c.network + "\n"
}

// correctBootstrap waits until the first cluster's bootstrap has stalled, and interrupts its correction.
func (r *run) correctBootstrap() bool {
	c := r.fleet.clusters[0]
	stalled := r.until(aimLimit, func() (sent bool) {
		r.locked(func() { _, sent = r.w.monitor.bootstraps[c.c.Name] })
		return sent
	})
	if !stalled || c.network != overlappingNetwork {
		return false
	}
	r.sleep(3 * time.Minute)
	c.network = correctedNetwork
	r.push("the service network of " + c.c.Name + " avoids the machines")
	r.deliver()
	for _, e := range r.given.Interruptions {
		r.interrupt(c, c.c.Machine("cp-1"), e)
	}
	r.sleep(2 * time.Minute)
	r.endInterruptions()
	return true
}
