package waves

import (
	"slices"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/kube/drain"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// BacksOut reports whether a machine that is at most drained must be uncordoned and return to the
// queue, instead of waiting with its cordon. wave has the flights of its work, including its own.
func BacksOut(d *steps.Decision, wave []clusterstate.Flight, name string) bool {
	if slices.ContainsFunc(wave, func(f clusterstate.Flight) bool { return f.Machine() != name && core.Failed(f) }) {
		return true
	}
	if d.In.Unlisted.Has(name) || slices.Contains(d.SkipsDrain, name) {
		return true
	}
	e := core.DrainOf(d.Next.FlightOf(name))
	// A single drain keeps its progress through a brief outage, and its timeout bounds the wait.
	if len(wave) < 2 || !drainsSlowly(d.In, e) {
		return false
	}
	// Each cordon takes away room that the others' pods may need, so only the first drain continues.
	deadlocked := wave[0].Machine() != name && !slices.ContainsFunc(wave, func(f clusterstate.Flight) bool { return !heldByBudget(d.In, f) })
	return deadlocked || steps.TooManyWorkersDown(d, name, true) != diag.None
}

// heldByBudget reports whether a disruption budget blocked the flight's last round of evictions.
func heldByBudget(in *core.Input, f clusterstate.Flight) bool {
	e := core.DrainOf(f)
	if e == nil || drain.Over(e) || in.Kubernetes == nil {
		return false
	}
	last := in.Kubernetes.LastDrain(core.DrainKey(f.Machine(), e))
	return last != nil && slices.ContainsFunc(last.Left, func(pod kube.Pod) bool { return len(pod.Budgets) > 0 })
}
