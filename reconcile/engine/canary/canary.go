// Package canary keeps an untested config on one machine of each pool, and records the changes that machines have survived.
package canary

import (
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
)

// A canary is a machine that runs or has staged a change which no machine of its pool has survived.

// FactUnstage marks the call that stages a machine's active config, which removes the staged one.
const FactUnstage = "unstage"

func isCanary(s *clusterstate.State, memory *clusterstate.MachineState) bool {
	if u := memory.Unproved; u != nil {
		return !Proved(s, Change(u.Change))
	}
	return memory.StagedDigest != ""
}

// Is reports whether a machine keeps the others of its role from staging an untested config.
func Is(s *clusterstate.State, name string) bool {
	memory := s.Machines[name]
	return memory != nil && isCanary(s, memory)
}

// ByRole returns the sorted canaries of each role. It omits the machines that the operator has
// set aside, and those that are no longer in Git.
func ByRole(c core.Cluster, s *clusterstate.State) map[string][]string {
	found := map[string][]string{}
	for _, m := range c.Machines {
		memory := s.Machines[m.Metadata.Name]
		if _, paused := core.Paused(m.Metadata); memory != nil && m.Spec.Approved && !paused && !memory.Removed && isCanary(s, memory) {
			found[memory.Role] = append(found[memory.Role], m.Metadata.Name)
		}
	}
	return found
}

// Other returns the first other canary of a machine's role, or "".
func Other(c core.Cluster, s *clusterstate.State, name string) string {
	memory := s.Machines[name]
	if memory == nil {
		return ""
	}
	return xslices.First(ByRole(c, s)[memory.Role], func(other string) bool { return other != name })
}

// RunsUntested reports whether a canary has booted its untested config, and not only staged it.
func RunsUntested(s *clusterstate.State, name string, view core.ConfigView) bool {
	u := s.Machines[name].Unproved
	if u == nil || !Is(s, name) {
		return false
	}
	// A repair that is staged on top of the config takes over its record, which then has no Change.
	return u.Digest == view.Active || u.Change == ""
}

// StagedChange returns the change that a machine has staged, or "" if no proof counts for it.
func StagedChange(s *clusterstate.State, name string) Change {
	if u := s.Machines[name].Unproved; u != nil {
		return Change(u.Change)
	}
	return ""
}

// RecordUnproved notes the config that a call sends. A live change or an attempt at a repair does not
// end the test of the config that the machine has, but its health then proves neither for its pool.
func RecordUnproved(s *clusterstate.State, a core.Action, from string) {
	memory := s.Machines[a.Machine]
	continues := a.Kind != core.ActStage || a.Repair && s.FlightOf(a.Machine).Rollback == nil
	switch u := memory.Unproved; {
	case continues && u != nil && u.Digest == from && isCanary(s, memory):
		if a.Kind != core.ActTry {
			memory.Unproved = &clusterstate.UnprovedChange{Digest: a.Digest}
		}
	case a.Change != "":
		memory.Unproved = &clusterstate.UnprovedChange{Change: a.Change, Digest: a.Digest}
	}
}

// FailedElsewhere returns another machine on which the rollout has stopped or rolls back, or "".
func FailedElsewhere(s *clusterstate.State, name string) string {
	for _, f := range core.Rollouts(s) {
		if f.Machine() != name && (f.Rollback != nil || f.Rollout.Stopped != diag.None) {
			return f.Machine()
		}
	}
	return ""
}

// RecordStaged notes a config that a call stages. The machine may not respond again before the call is forgotten.
func RecordStaged(s *clusterstate.State, a core.Action) {
	m := s.Machines[a.Machine]
	m.ConfigDigest = a.Facts["active"]
	m.PersistentDigest = a.Facts["persistent"]
	m.StagedDigest = a.Digest
}
