package soak

import (
	"fmt"
	"slices"
	"time"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/test/model"
)

// reportPatience is how long the last recoveries and outcomes may take once everything has converged.
const reportPatience = 30 * time.Minute

// faultFreeEvents are the events that give no reason for an alarm.
func faultFreeEvents() []event {
	return []event{
		{6, (*run).pushLive}, {3, (*run).pushReboot}, {2, (*run).pushGrow}, {2, (*run).pushWorker}, {1, (*run).renew}, {2, (*run).upgradeWithSpares},
		{4, (*run).signValid}, {5, (*run).restartAgent}, {1, (*run).awaitSettled},
	}
}

// awaitSettled lets the work finish, so that not every commit is superseded.
func (r *run) awaitSettled() bool {
	r.until(time.Hour, func() bool { return len(r.unsettled()) == 0 })
	return true
}

// upgradeWithSpares also gives the spare machines new boot media, or their approval would rightly fail.
func (r *run) upgradeWithSpares() bool {
	r.awaitSettled()
	pushed := r.pushUpgrade()
	r.locked(func() {
		for _, c := range r.fleet.clusters {
			for _, m := range c.c.Machines {
				if !m.Configured() {
					m.Version = c.declared().talos
				}
			}
		}
	})
	return pushed
}

// signValid signs an operation that the command line accepts, on a cluster that has nothing else to do.
func (r *run) signValid() bool {
	r.awaitSettled()
	c, m := r.aMachine("")
	commands := []string{"node reboot %s", "node restart-service %s --service kubelet", "etcd defrag %s --allow-leader"}
	command := fmt.Sprintf("ichor "+r.oneOf("command", commands...)+" --cluster %s", m.Name, c.c.Name)
	request, err := parseCommand(command)
	if err != nil || request.Kind == "" {
		panic(fmt.Sprintf("cannot parse %q: %v", command, err))
	}
	draft, blockers, err := r.draft(r.stateOf(c.c), request)
	if err != nil || len(blockers) > 0 {
		return false
	}
	name := draft.Operation.Metadata.Name
	r.addSigned(c.c, name, string(draft.Data), draft.Override)
	r.push(name + ": " + command)
	return true
}

// restartAgent restarts an agent between calls. A call of unknown outcome would rightly need an operator.
func (r *run) restartAgent() bool {
	p := r.aHost().process
	calling := slices.ContainsFunc(r.w.clusters, func(c *cluster) bool { s := r.stateOf(c); return s != nil && len(s.Intents()) > 0 })
	if p == nil || p.isDead() || calling {
		return false
	}
	p.kill("for a restart")
	return true
}

// lastingFaults takes down a worker and then etcd's majority, each for long enough to need an alarm.
// It runs after the history has converged, so it changes none of a seed's events.
func (r *run) lastingFaults() {
	c := r.aCluster()
	if workers := c.approved(schema.RoleWorker); len(workers) > 0 {
		r.keepOff(c, r.oneOf("worker", workers...))
	}
	controlPlanes := c.approved(schema.RoleControlPlane)
	r.keepOff(c, controlPlanes[:len(controlPlanes)/2+1]...)
}

// keepOff powers machines off and waits, in half of the cases with a restart of the agents at some point.
func (r *run) keepOff(c *wantedCluster, names ...string) {
	var off []*model.Machine
	for _, name := range names {
		m := c.machines[name].m
		r.w.say("%s/%s is switched off for long", c.c.Name, name)
		r.locked(func() { m.PowerOff(); m.TouchedAt, m.DownBy = time.Now(), "" })
		off = append(off, m)
	}
	if r.oneIn(2, "restart") {
		r.sleep(r.choose.duration("restart after", time.Duration(r.lot.Int64N(int64(announceLimit)))))
		for _, h := range r.hosts {
			h.process.kill("during a lasting fault")
		}
	}
	v := r.w.monitor.reports.clusters[c.c.number-1]
	r.until(time.Hour, func() (lasted bool) {
		r.locked(func() {
			outage := v.partOf(off[0]).outage
			lasted = outage != nil && outage.observed > announceLimit+steady
		})
		return lasted || r.over()
	})
}

// awaitReports waits for the reports that are due at the end, and fails if they do not come.
func (r *run) awaitReports() {
	o := r.w.monitor.reports
	var due []string
	r.until(reportPatience, func() bool {
		r.locked(func() { due = o.outstanding() })
		return len(due) == 0
	})
	r.locked(func() {
		for _, text := range due {
			o.violate(ruleMissingReport, "%s", text)
		}
		for _, v := range o.clusters {
			if v.difference(v.newest()) == "" {
				o.checked["final outcome"]++
			}
		}
	})
}
