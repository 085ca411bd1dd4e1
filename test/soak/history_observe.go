package soak

import (
	"slices"
	"time"
)

// observeEvents are those that would make a managing agent act, and the faults of the agent itself.
func observeEvents(backups bool) []event {
	list := []event{
		{5, (*run).pushLive}, {3, (*run).pushReboot}, {4, (*run).pushUpgrade}, {1, (*run).pushBad}, {2, (*run).pushWorker}, {5, (*run).drift},
		{3, (*run).signReboot}, {2, (*run).signShutdown}, {2, (*run).signRestart}, {2, (*run).signDefrag},
		{3, (*run).powerCycle}, {3, (*run).powerOff}, {3, (*run).powerOn}, {3, (*run).network}, {2, (*run).storeFault}, {4, (*run).kill}, {4, (*run).heal},
	}
	if backups {
		list = append(list, event{3, (*run).signBackup})
	}
	return list
}

const observeSpec = "  mode: observe\n"

// observe puts the running clusters into observe mode. The result checks that no machine has accepted
// a mutating call since then, and ends the mode.
func (r *run) observe() (takeControl func()) {
	r.awaitSettled()
	r.events = observeEvents(r.w.spools != "")
	setSpec := func(spec, subject string) {
		for _, c := range r.fleet.clusters {
			c.spec = spec
		}
		r.push(subject)
	}
	setSpec(observeSpec, "observe mode")
	since := time.Now()
	// An agent that cannot reach Git would not know about the mode.
	r.until(time.Hour, func() bool {
		return !slices.ContainsFunc(r.fleet.clusters, func(c *wantedCluster) bool { return !r.stateOf(c.c).Observing })
	})
	return func() {
		r.sleep(20 * time.Minute)
		r.locked(func() {
			for _, c := range r.w.clusters {
				for _, call := range c.Journal {
					if call.At.After(since) {
						r.w.monitor.violate(ruleReadOnly, "%s/%s accepted %s in observe mode", c.Name, call.Machine.Name, call.Method)
					}
				}
			}
		})
		// A request that no agent has seen yet would rightly run once the mode has ended.
		clear(r.fleet.operations)
		setSpec("", "take control")
	}
}
