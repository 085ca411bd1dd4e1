package handover

import (
	"slices"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/virtualip"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Reorder swaps the last two control planes that await a change if the last one has the lease. Its
// own change then starts an election, which a changed controller manager can win without a write to
// the lease. Moving it further ahead would only add elections. If the lease is unknown, as in a
// forecast, the order stays.
func Reorder(d *steps.Decision, queue []*schema.TalosMachine, pending func(name string) bool) {
	var places []int
	for n, m := range queue {
		if slices.Contains(d.Wanted, m.Metadata.Name) && pending(m.Metadata.Name) {
			places = append(places, n)
		}
	}
	if len(places) != 2 || !enabled(d) {
		return
	}
	first := queue[places[0]]
	last := queue[places[1]]
	if core.Affected(d.Next, first.Metadata.Name) || staysLast(d, last.Metadata.Name) {
		return
	}
	requestLease(d)
	if observeLease(d, last.Metadata.Name).machine == last.Metadata.Name {
		queue[places[0]] = last
		queue[places[1]] = first
	}
}

// staysLast reports whether a machine's place matters more than avoiding a write to the lease.
func staysLast(d *steps.Decision, name string) bool {
	if virtualip.HeldBy(d.In.Seen[name]) != "" {
		return true // The virtual IP could otherwise move twice.
	}
	return HasLastManager(d.Next, name) || name == d.Next.AgentOn
}

// HasLastManager reports whether a machine has the only controller manager that is known to work.
func HasLastManager(s *clusterstate.State, name string) bool {
	return s.Handover != nil && s.Handover.Failed && s.Handover.Machine == name
}
