package steps

import (
	"strings"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/validate/reuse"
)

// AsideMark appears in the state key of a machine whose name Git has reused. No name in Git has it.
const AsideMark = "~"

// nameMachines moves machine records to their current names in Git.
func (d *Decision) nameMachines() {
	aside := SetAside(d.Next, d.In.Cluster)
	if renamed := d.follow(); aside || renamed {
		d.In.State = core.CloneState(d.Next)
	}
}

// SetAside moves a record away when Git gives its name to another UUID. The old machine may still
// run as an etcd member, so its record is kept until Git declares it under a new name.
// The record of a removed machine is dropped once Git declares its successor.
func SetAside(s *clusterstate.State, c core.Cluster) (changed bool) {
	for _, m := range c.Machines {
		name := m.Metadata.Name
		memory := s.Machines[name]
		if memory == nil {
			continue
		}
		if hasSuccessor(s, m) {
			delete(s.Machines, name)
			changed = true
			continue
		}
		if memory.UUID == "" || strings.EqualFold(memory.UUID, m.Spec.UUID) {
			continue
		}
		changed = true
		if forgettable(memory) {
			delete(s.Machines, name)
			continue
		}
		rename(s, name, name+AsideMark+strings.ToLower(memory.UUID))
	}
	return changed
}

// hasSuccessor reports whether m is a new machine under the name of a removed machine.
func hasSuccessor(s *clusterstate.State, m *schema.TalosMachine) bool {
	record := s.Machines[m.Metadata.Name]
	if !record.Removed || core.Reclaiming(s, m.Metadata.Name) { // A reclaim still needs the record.
		return false
	}
	return !reuse.StillRemoved(record, m)
}

// forgettable reports whether a machine's record can be dropped once it is no longer in Git.
func forgettable(memory *clusterstate.MachineState) bool {
	return memory.Removed || !memory.Managed && memory.ConfigSentFor == "" && memory.MemberID == ""
}

// follow moves the records of renamed machines, matching by UUID, so that a rename neither renews a
// used approval nor makes the machine unmanaged.
func (d *Decision) follow() (renamed bool) {
	for _, m := range d.In.Cluster.Machines {
		name := m.Metadata.Name
		if had := d.Next.Machines[name]; had != nil && (had.Managed || had.ConfigSentFor != "" || had.MemberID != "") {
			continue
		}
		for old, memory := range d.Next.Machines {
			if d.In.Cluster.Machine(old) == nil && !memory.Removed && memory.UUID != "" && strings.EqualFold(memory.UUID, m.Spec.UUID) {
				rename(d.Next, old, name)
				renamed = true
				break
			}
		}
	}
	return renamed
}

// rename moves a machine's record and updates references to it.
func rename(s *clusterstate.State, old, name string) {
	s.Machines[name] = s.Machines[old]
	delete(s.Machines, old)
	to := func(at *string) {
		if *at == old {
			*at = name
		}
	}
	if s.Bootstrap != nil {
		to(&s.Bootstrap.Machine)
	}
	for _, f := range s.Flights {
		if f.Intent != nil {
			to(&f.Intent.Machine)
			to(&f.Intent.Carrier)
		}
		if f.Rollout != nil {
			to(&f.Rollout.Machine)
		}
		if f.Rollback != nil {
			to(&f.Rollback.Machine)
		}
		if f.Node != nil {
			to(&f.Node.Machine)
		}
		if f.Component != nil {
			to(&f.Component.Machine)
		}
	}
	for _, op := range s.Operations {
		if m := op.Shutdown.Machine(old); m != nil {
			m.Name = name
		}
	}
	for _, w := range s.GateWaits {
		to(&w.Machine)
	}
	to(&s.FirstWorker)
	if t := s.Trial; t != nil {
		to(&t.Last)
		moveKey(t.Machines, old, name)
		for _, sent := range t.Sent {
			for _, names := range sent.Awaiting {
				for n := range names {
					to(&names[n])
				}
			}
		}
		for n := range t.Findings {
			to(&t.Findings[n].Machine)
			for on := range t.Findings[n].On {
				to(&t.Findings[n].On[on])
			}
		}
	}
	if h := s.Handover; h != nil {
		to(&h.Machine)
	}
	for n := range s.Evictions {
		to(&s.Evictions[n].Machine)
	}
	for n := range s.Cordons {
		to(&s.Cordons[n].Machine)
	}
	for _, join := range s.Joins {
		to(&join.Machine)
	}
	moveKey(s.Joins, core.MachineKey(old), core.MachineKey(name))
}

func moveKey[T any](entries map[string]T, from, to string) {
	if entry, found := entries[from]; found {
		delete(entries, from)
		entries[to] = entry
	}
}
