package converge

import (
	"cmp"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/statefile"
)

// A canary is a machine that runs or has staged a change which no machine of its pool has survived.

func isCanary(s *statefile.State, memory *statefile.MachineState) bool {
	if u := memory.Unproved; u != nil {
		return !steps.Proved(s, steps.Change(u.Change))
	}
	return memory.StagedDigest != ""
}

// IsCanary reports whether a machine keeps the others of its role from staging an untested config.
func IsCanary(s *statefile.State, name string) bool {
	memory := s.Machines[name]
	return memory != nil && isCanary(s, memory)
}

// canaries returns the sorted canaries of each role. It omits the machines that the operator has
// set aside, and those that are no longer in Git.
func canaries(c core.Cluster, s *statefile.State) map[string][]string {
	found := map[string][]string{}
	for _, m := range c.Machines {
		memory := s.Machines[m.Metadata.Name]
		if _, paused := core.Paused(m.Metadata); memory != nil && m.Spec.Approved && !paused && !memory.Removed && isCanary(s, memory) {
			found[memory.Role] = append(found[memory.Role], m.Metadata.Name)
		}
	}
	return found
}

// TrackStaged updates the records of a staged config from what its machine shows. Without a rollout,
// an operation, a person or a power cut may have booted the config, or it may be gone.
func TrackStaged(s *statefile.State, name string, view core.ConfigView) {
	memory, flight := s.Machines[name], core.FlightOf(s, name)
	switch staged := memory.StagedDigest; {
	case staged == "" || view.Active == "" || flight.Rollout != nil || flight.Rollback != nil:
	case view.Active == staged:
		memory.Unproved = cmp.Or(memory.Unproved, &statefile.UnprovedChange{Digest: staged})
	case flight.Intent == nil && view.Persistent != staged:
		memory.StagedDigest = ""
	}
	FollowStaged(memory, view)
}

// recordUnproved notes the config that a call sends. A live change or an attempt at a repair does not
// end the test of the config that the machine has, but its health then proves neither for its pool.
func recordUnproved(s *statefile.State, a core.Action, from string) {
	memory := s.Machines[a.Machine]
	continues := a.Kind != core.ActStage || a.Repair && !rollsBack(s, a.Machine)
	switch u := memory.Unproved; {
	case continues && u != nil && u.Digest == from && isCanary(s, memory):
		if a.Kind != core.ActTry {
			memory.Unproved = &statefile.UnprovedChange{Digest: a.Digest}
		}
	case a.Change != "":
		memory.Unproved = &statefile.UnprovedChange{Change: a.Change, Digest: a.Digest}
	}
}

// keepAsCanary remembers that a machine has failed, when a commit other than a revert ends its rollout.
func (f *roller) keepAsCanary(r *statefile.RolloutState) {
	view := f.In.Seen[r.Machine].Config
	if r.WasReady && rebooting(r) && view.Active == r.Digest && view.Wanted != r.Digest && view.Wanted != r.From &&
		core.NeedsRepair(f.In, f.Next, r.Machine) && !rollsBack(f.Next, r.Machine) {
		f.Next.Machines[r.Machine].Unproved = &statefile.UnprovedChange{Digest: r.Digest}
	}
}

// forgetRevertedCanaries keeps an unreachable machine from holding up the revert of its change.
func forgetRevertedCanaries(d *steps.Decision) {
	for name, memory := range d.Next.Machines {
		if d.In.Seen[name].Reverted && core.FlightOf(d.Next, name) == (statefile.Flight{}) {
			memory.StagedDigest, memory.Unproved = "", nil
		}
	}
}

// SpreadObjection returns why a call would give an untested or failed config to a second machine,
// or "". The gate refuses such a call.
func SpreadObjection(cluster core.Cluster, s *statefile.State, a core.Action) string {
	if a.Kind != core.ActTry && a.Kind != core.ActStage || a.Facts[factUnstage] != "" || rollsBack(s, a.Machine) {
		return ""
	}
	if failed := failedElsewhere(s, a.Machine); failed != "" {
		return "a config change has failed on " + failed + "; revert or correct the commit"
	}
	if c := core.HeldBy(s, a.Machine); c != nil && !a.Repair {
		return "the workloads of " + c.Machine + " have not recovered from its change"
	}
	if a.Kind == core.ActTry || a.Repair || steps.Proved(s, steps.Change(a.Change)) || s.Machines[a.Machine] == nil {
		return ""
	}
	for _, other := range canaries(cluster, s)[s.Machines[a.Machine].Role] {
		if other != a.Machine {
			return other + " has an untested config, and must be healthy with it first"
		}
	}
	return ""
}

// failedElsewhere returns another machine on which the rollout has stopped or rolls back, or "".
func failedElsewhere(s *statefile.State, name string) string {
	for _, f := range core.Rollouts(s) {
		if f.Machine() != name && (f.Rollback != nil || f.Rollout.Stopped != "") {
			return f.Machine()
		}
	}
	return ""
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
		view, flight := seen.Config, core.FlightOf(d.Next, name)
		switch {
		case view.Active == "", flight.Rollout != nil, flight.Rollback != nil, view.Active == u.Digest && core.AwaitsKeyBoot(memory):
		case d.Next.Rotation != nil && memory.StagedDigest == "" && core.Unhealthy(d.In, d.Next, name) != "":
			memory.Unproved = &statefile.UnprovedChange{Digest: view.Active} // A rotation changes only the CAs.
		case view.Active != u.Digest:
			if view.Persistent != u.Digest {
				memory.Unproved = nil
			}
		case view.Persistent != "" && view.Persistent != u.Digest:
			memory.Unproved = nil
		case core.Unhealthy(d.In, d.Next, name) == "":
			if u.Change != "" {
				steps.Prove(d.Next, steps.Change(u.Change))
			}
			memory.Unproved = nil
		default:
			failed = failed || core.FailingFor(d.In, d.Next, name, d.In.Timing.ComeBack) && d.Excluded(d.In.Cluster.Machine(name)).None()
		}
	}
	if failed {
		d.Next.Proved = nil
	}
}
