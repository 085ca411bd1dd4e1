package core

import (
	"fmt"
	"slices"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/exclusion"
	"ichor.maesh.dev/talos"
)

// KeepOff is the remedy for an unreachable machine that a restore has excluded.
var KeepOff = remedy.Do("keep it off until its disk is wiped, because it could start the old etcd again")

// IsKeepOff reports whether a remedy is KeepOff, under any condition.
func IsKeepOff(r remedy.Remedy) bool {
	return len(r.Steps) > 0 && r.Steps[0].Text == KeepOff.Steps[0].Text
}

// SignedOut reports whether an operator has declared that a machine is no part of etcd, by a
// removal or by a restore without it. Whatever etcd it runs is not the cluster's.
func SignedOut(in *Input, name string) bool {
	seen, _ := in.Observed(name)
	return in.Record(name).Removed || StillExcluded(in, in.Record(name), seen)
}

// StillExcluded reports whether a restore has left a machine out, and nothing shows that its etcd data
// has changed since. Without an agent, a machine can be wiped and join between two runs.
func StillExcluded(in *Input, record *clusterstate.MachineState, seen Seen) bool {
	if !exclusion.Recorded(record) {
		return false
	}
	if seen.Mode == talos.ModeMaintenance || seen.Etcd.Data == fact.No {
		return false
	}
	if len(seen.Etcd.Members) == 1 && !Marked(in, record, seen.Config.Owner) {
		return false // Another state has restored etcd on it, which can give it the same ID again.
	}
	if seen.Etcd.MemberID == 0 {
		return true
	}
	if members := restoredMembers(in); members != nil {
		return !slices.ContainsFunc(members, func(m talos.EtcdMember) bool { return m.ID == seen.Etcd.MemberID })
	}
	return record.StaleMember == "" || HexID(seen.Etcd.MemberID) == record.StaleMember
}

// restoredMembers returns the member list of a control plane that nobody has signed out, or nil.
func restoredMembers(in *Input) []talos.EtcdMember {
	for _, name := range ControlPlaneNames(in) {
		seen, _ := in.Observed(name)
		if record := in.Record(name); seen.Etcd.Members != nil && !record.Removed && !exclusion.Recorded(record) {
			return seen.Etcd.Members
		}
	}
	return nil
}

// HasStaleData reports whether a machine's etcd data is known not to be the only copy.
func HasStaleData(m *clusterstate.MachineState) bool {
	return m.MemberRemoved || exclusion.Recorded(m)
}

// noteStale records the machines that were signed out and serve an etcd of their own. If the other
// machines are split as well, no side is known to be the right one.
func (v *EtcdView) noteStale(in *Input, names []string) {
	if v.Split != "" {
		return
	}
	for _, name := range names {
		if seen, _ := in.Observed(name); seen.Etcd.Members != nil && SignedOut(in, name) && !v.Holds(name) {
			v.Stale = append(v.Stale, name)
		}
	}
	if len(v.Stale) == 0 {
		return
	}
	v.Split = fmt.Sprintf("the stale etcd from before a restore or a removal is running again on %s", plural.List(v.Stale, 7))
	if v.Known {
		v.Split += ", and the current one is on " + v.Source
	}
}

// RunsStale reports whether the machine is on the stale side of a split.
func (v EtcdView) RunsStale(name string) bool { return slices.Contains(v.Stale, name) }

// SplitUndecided reports whether etcd is split, and nothing that was signed tells the sides apart.
func (v EtcdView) SplitUndecided() bool { return v.Split != "" && len(v.Stale) == 0 }

// StaleSurplus returns the machines that must be off so that the stale etcd loses its quorum with
// the wipe of one machine. Otherwise that machine could join it again.
func StaleSurplus(in *Input, v EtcdView, wiped string) []string {
	others := slices.DeleteFunc(slices.Clone(v.Stale), func(name string) bool { return name == wiped })
	voters := xslices.Count(in.Seen[wiped].Etcd.Members, func(member talos.EtcdMember) bool { return !member.Learner })
	return others[min(voters/2, len(others)):]
}
