package converge

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/canary"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// TrackStaged updates the records of a staged config from what its machine shows. Without a rollout,
// an operation, a person or a power cut may have booted the config, or it may be gone.
func TrackStaged(s *clusterstate.State, name string, view core.ConfigView) {
	memory, flight := s.Machines[name], s.FlightOf(name)
	switch staged := memory.StagedDigest; {
	case staged == "" || view.Active == "" || flight.Rollout != nil || flight.Rollback != nil:
	case view.Active == staged:
		memory.Unproved = cmp.Or(memory.Unproved, &clusterstate.UnprovedChange{Digest: staged})
	case flight.Intent == nil && view.Persistent != staged:
		memory.StagedDigest = ""
	}
	FollowStaged(memory, view)
}

// keepAsCanary remembers that a machine has failed, when a commit other than a revert ends its rollout.
func (f *roller) keepAsCanary(r *clusterstate.RolloutState) {
	if !rebooting(r) || rollsBack(f.Next, r.Machine) {
		return
	}
	if f.brokenByOutdated(r) && f.In.Seen[r.Machine].Config.Wanted != r.From {
		f.Next.Machines[r.Machine].Unproved = &clusterstate.UnprovedChange{Digest: r.Digest}
	}
}

// unstageBeforeTry returns the call that removes an untested config from another machine of m's role,
// or nil. That config may have the settings that m is about to try. A signed reboot that is still
// waiting stages it again when it starts.
func (f *roller) unstageBeforeTry(m *schema.TalosMachine, queue []*schema.TalosMachine) *core.Action {
	name := m.Metadata.Name
	if kindOf(f.states[name], f.In.Seen[name]) != core.ActTry || f.repairs(name) {
		return nil
	}
	other := canary.Other(f.In.Cluster, f.Next, name)
	if other == "" || !f.hasOwnStaged(other) {
		return nil
	}
	staged := f.In.Cluster.Machine(other)
	order := append(slices.Clone(queue), staged)
	core.SortMachines(order)
	order = slices.Compact(order)
	sortRollout(f.Decision, order)
	if slices.Index(order, staged) < slices.Index(order, m) {
		return nil // The next decision would stage it again.
	}
	return f.unstage(other, diag.New(name+" tries its change first"))
}

// forgetRevertedCanaries keeps an unreachable machine from holding up the revert of its change.
func forgetRevertedCanaries(d *steps.Decision) {
	for name, memory := range d.Next.Machines {
		if d.In.Seen[name].Reverted && d.Next.FlightOf(name) == (clusterstate.Flight{}) {
			memory.StagedDigest = ""
			memory.Unproved = nil
		}
	}
}

// TrackProofs records the changes that machines have survived. It does not depend on the rollout,
// because an operation or a person may have rebooted the machine.
func TrackProofs(d *steps.Decision) {
	failed := false
	for name, memory := range d.Next.Machines {
		u := memory.Unproved
		if u == nil {
			continue
		}
		seen, _ := d.In.Observed(name)
		view, flight := seen.Config, d.Next.FlightOf(name)
		// New keys are tested by a second boot, which happens only while Git declares their config.
		bootsAgain := view.Active == u.Digest && view.Wanted == u.Digest && core.AwaitsKeyBoot(memory)
		// A paused machine says nothing about its pool, because it may only be trying the config.
		m := d.In.Cluster.Machine(name)
		counts := m != nil && d.Excluded(m).None()
		switch {
		case view.Active == "", flight.Rollout != nil, flight.Rollback != nil, bootsAgain:
		case d.Next.Rotation != nil && memory.StagedDigest == "" && core.Unhealthy(d.In, d.Next, name) != "":
			memory.Unproved = &clusterstate.UnprovedChange{Digest: view.Active} // A rotation changes only the CAs.
		case view.Active != u.Digest:
			if view.Persistent != u.Digest {
				memory.Unproved = nil
			}
		case view.Persistent != "" && view.Persistent != u.Digest:
			memory.Unproved = nil
		case core.Unhealthy(d.In, d.Next, name) == "":
			if u.Change != "" && counts {
				canary.Prove(d.Next, canary.Change(u.Change))
			}
			memory.Unproved = nil
		default:
			failed = failed || core.FailingFor(d.In, d.Next, name, d.In.Timing.ComeBack) && counts
		}
	}
	if failed {
		d.Next.Proved = nil
	}
}
