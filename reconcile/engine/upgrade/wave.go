package upgrade

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/waves"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// matesOf returns the upgrades of the other machines.
func matesOf(s *clusterstate.State, name string) []clusterstate.Flight {
	return slices.DeleteFunc(core.Upgrades(s), func(f clusterstate.Flight) bool { return f.Machine() == name })
}

// advanceWave gives each flight without a pending call its turn. It returns the zero Result once
// all have ended. A failure is the status even while other machines finish.
func advanceWave(d *steps.Decision) steps.Result {
	var calls []core.Action
	var last steps.Result
	active, turns := core.WaveWaits(d.Next), core.Upgrades(d.Next)
	for _, f := range turns {
		if f.Intent != nil {
			continue
		}
		last = resume(d, f)
		if Failed(last) {
			last.Verdict = whilePaused(d, f, last.Verdict)
		}
		takeLock(d, last)
		reportMachine(d, f.Machine(), last)
		active = active || last.Active
		if last.Action != nil {
			calls = append(calls, *last.Action)
		}
	}
	wave := core.Upgrades(d.Next)
	if len(wave) == 0 || len(turns) == 1 && turns[0].Intent == nil {
		return last
	}
	r := waves.Together(d, core.LockUpgrade, wave, calls)
	r.Verdict = core.Verdictf(reasonUpgrading, "upgrading %s", plural.List(xslices.Map(wave, clusterstate.Flight.Machine), 10))
	for _, f := range slices.Backward(wave) {
		r.Verdict = cmp.Or(whilePaused(d, f, core.Stopped(f)), r.Verdict)
	}
	r.Active = active
	d.Plan.Busy = d.Plan.Busy || active
	return r
}

// whilePaused offers to continue without a paused machine, which a Kubernetes upgrade cannot do for a control plane.
func whilePaused(d *steps.Decision, f clusterstate.Flight, failure core.Verdict) core.Verdict {
	if m := d.In.Cluster.Machine(f.Machine()); f.Component != nil && m != nil && core.IsControlPlane(m) {
		return failure
	}
	return d.WhilePaused(f.Machine(), failure)
}

// refill starts further workers in the free slots of a wave. Whatever holds them is reported once the wave has ended.
func refill(d *steps.Decision) {
	running := core.Upgrades(d.Next)
	if !waves.MayRefill(d, running) {
		return
	}
	started := func(name string) bool {
		return slices.ContainsFunc(running, func(f clusterstate.Flight) bool { return f.Machine() == name })
	}
	machines := slices.DeleteFunc(talosQueue(d), func(m *schema.TalosMachine) bool { return started(m.Metadata.Name) })
	switch {
	case running[0].Node != nil && len(machines) > 0:
		prepareTalos(d, machines, running)
	case running[0].Component != nil && len(machines) == 0:
		queue, _ := kubernetesQueue(d)
		if queue = slices.DeleteFunc(queue, func(c change) bool { return started(c.machine) }); len(queue) > 0 {
			prepareKubernetes(d, queue, running)
		}
	}
}
