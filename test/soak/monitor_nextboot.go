package soak

import (
	"slices"
	"time"

	"ichor.maesh.dev/test/model"
)

// bootLimit is how long a whole cluster may take to return after a power cut.
const bootLimit = 20 * time.Minute

// judgeNextBoot cuts the power of every machine of a history that has converged. Each must return
// with its Talos API, its etcd member, its registry and a kubelet that the API servers reach, and the endpoint must answer.
func (r *run) judgeNextBoot() {
	r.locked(func() { r.w.monitor.reports = nil }) // Nobody is left to report the outage.
	for _, c := range r.fleet.clusters {
		var machines []*model.Machine
		r.locked(func() {
			r.w.sayLocked("the power of %s fails", c.c.Name)
			for _, name := range c.names() {
				if m := c.machines[name].m; c.machines[name].approved && m.Up() {
					machines = append(machines, m)
					m.PowerCycle()
				}
			}
		})
		lost := ""
		for began := time.Now(); time.Since(began) < r.w.scaled(bootLimit); {
			time.Sleep(10 * time.Second)
			r.locked(func() { lost = lostAfterBoot(c, machines) })
			if lost == "" {
				break
			}
		}
		if lost != "" {
			r.locked(func() { r.w.monitor.violate(ruleNextBoot, "after a power cut in %s, %s", c.c.Name, lost) })
		}
	}
}

func lostAfterBoot(c *wantedCluster, machines []*model.Machine) string {
	if n := slices.IndexFunc(machines, func(m *model.Machine) bool { return !m.KubeletWorks() }); n >= 0 {
		return machines[n].Name + " has no working kubelet"
	}
	for _, m := range machines {
		switch {
		case m.LockedOut():
			return m.Name + " has no Talos API"
		case m.ClosesAPIToPods():
			return "the pods of " + m.Name + " cannot connect to its API server"
		case m.Etcd != nil && m.Etcd.Has(m.Member) && !m.Etcd.QuorumFor(m):
			return "the etcd of " + m.Name + " has no quorum"
		case m.ReachRegistry(m.Active.Images.Kubelet) != nil:
			return m.Name + " cannot pull images"
		}
		if endpoint := m.Active.Provider.K8sClusterConfig().ClusterEndpoint().String(); !c.c.EndpointServes(endpoint) {
			return "the endpoint of " + m.Name + ", " + endpoint + ", does not answer"
		}
	}
	return ""
}
