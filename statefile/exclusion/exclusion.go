// Package exclusion records which control planes a restore has left out. Their disks still hold
// the etcd that the restore replaced, and enough of them can run it beside the restored one.
//
// The agent and 'ichor restore --recover-cluster' both write the record. It is part of the
// machine's state, and has the ID of its old member.
package exclusion

import (
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// ConditionExcluded marks an excluded machine until it is seen without its old data.
const ConditionExcluded = "EtcdExcluded"

// Recorded reports whether a machine is excluded. The record may be nil.
func Recorded(m *clusterstate.MachineState) bool {
	return m != nil && m.Excluded
}

// Record notes that a restore, which began at a time, has put etcd on the machines with the given UUIDs. It marks
// every other installed control plane, and the machines named in without, which a new state may not know yet.
func Record(s *clusterstate.State, restored, without []string, at time.Time) {
	for _, name := range without {
		if s.Machines == nil {
			s.Machines = map[string]*clusterstate.MachineState{}
		}
		if s.Machines[name] == nil {
			s.Machines[name] = &clusterstate.MachineState{}
		}
	}
	for name, m := range s.Machines {
		controlPlane := m.Role == string(schema.RoleControlPlane) && !m.Removed
		installed := controlPlane && (m.Managed || m.MemberID != "")
		switch {
		case slices.ContainsFunc(restored, func(uuid string) bool { return uuid != "" && strings.EqualFold(uuid, m.UUID) }):
			Clear(m)
		case m.Excluded && !m.ExcludedAt.Before(at):
		case Recorded(m) || installed || slices.Contains(without, name):
			Clear(m) // It may have joined unseen since an earlier restore, with another ID.
			m.Excluded = true
			m.ExcludedAt = at
			m.StaleMember = m.MemberID
			m.MemberID = ""
			m.Conditions.Set(raised(ConditionExcluded, "a restore excluded it, so its etcd data is stale", at))
		}
	}
}

// raised returns a condition that is true and is its own reason.
func raised(condition, message string, since time.Time) clusterstate.Condition {
	return clusterstate.Condition{Type: condition, Status: true, Reason: condition, Message: diag.New(message), Since: since}
}

// Clear ends a machine's exclusion.
func Clear(m *clusterstate.MachineState) {
	m.Excluded = false
	m.ExcludedAt = time.Time{}
	m.StaleMember = ""
	m.Conditions.Drop(ConditionExcluded)
}
