package forecast

import (
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
)

// assumeRebootsFinish lets the machines recover that are still starting after the reboot of an upgrade
// or a rollout. Otherwise the forecast would run into their timeout, and predict a failure.
func (w *clusterModel) assumeRebootsFinish() {
	for _, flight := range w.in.State.Flights {
		since, awaited := awaitedBoot(flight)
		if !awaited {
			continue
		}
		if w.in.Now.Sub(since) >= w.in.Timing.ComeBack {
			continue // It may have failed, and the plan must then show its repair.
		}
		s := w.seen[flight.Machine()]
		if s.Stage == "running" && !core.RunsReady(s) {
			s.Stage = "booting"
			w.seen[flight.Machine()] = s
		}
	}
}

// jumpFailsABoot reports whether skipping ahead would use up the time that a starting machine really has
// left. The model cannot finish every boot, such as one that waits for etcd, and that is no failure.
func (f *forecaster) jumpFailsABoot(start time.Time) bool {
	for _, flight := range f.in.State.Flights {
		since, awaited := awaitedBoot(flight)
		if !awaited || !since.Before(start) {
			continue
		}
		if _, responds := f.in.Observed(flight.Machine()); !responds {
			continue
		}
		deadline := since.Add(f.in.Timing.ComeBack)
		if start.Before(deadline) && deadline.Sub(f.in.Now) <= forecastJump {
			return true
		}
	}
	return false
}

// awaitedBoot returns since when a flight has waited for its machine to return from a reboot.
func awaitedBoot(f clusterstate.Flight) (since time.Time, awaited bool) {
	if n := f.Node; n != nil && n.Stopped == diag.None && n.Phase == clusterstate.UpgradeReboot {
		return n.Since, true
	}
	if r := f.Rollout; core.Advances(r) && r.Phase == clusterstate.PhaseReboot {
		return r.Since, true
	}
	return time.Time{}, false
}
