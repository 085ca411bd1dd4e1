package steps

import (
	"strings"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/statefile"
)

// AsideMark stands in the name under which a machine is remembered whose own name Git gave to another one. No machine in Git is called so.
const AsideMark = "~"

// nameMachines has what is remembered stand under the names that Git gives the machines now.
func (d *Decision) nameMachines() {
	aside := SetAside(d.Next, d.In.Cluster)
	if renamed := d.follow(); aside || renamed {
		d.In.State = core.CloneState(d.Next)
	}
}

// SetAside keeps what is remembered of a machine from the next one that gets its name: the UUID says which machine is meant. The first may be
// a member of etcd and run on, and is remembered beside the other until Git has it again, under a name of its own.
func SetAside(s *statefile.State, c core.Cluster) (changed bool) {
	for _, m := range c.Machines {
		name := m.Metadata.Name
		memory := s.Machines[name]
		if memory == nil || memory.UUID == "" || strings.EqualFold(memory.UUID, m.Spec.UUID) {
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

// forgettable says whether nothing needs to be remembered of a machine that is no longer in Git.
func forgettable(memory *statefile.MachineState) bool {
	return memory.Removed || !memory.Managed && memory.ConfigSentFor == "" && memory.MemberID == ""
}

// TookPlace says whether a machine has the name and the address of another one that isn't in Git any more.
func TookPlace(in *core.Input, name, other string) bool {
	first, _, aside := strings.Cut(other, AsideMark)
	return aside && first == name && in.Cluster.Machine(other) == nil && core.Host(in.Record(other).Address) == core.Host(in.Endpoint(name))
}

// follow lets what is remembered of a machine go with it where Git gave it another name: the UUID says which machine is meant,
// and under a new name it must be neither configured once more for an approval that is used, nor somebody else's.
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

// rename gives a machine another name everywhere in a state.
func rename(s *statefile.State, old, name string) {
	s.Machines[name] = s.Machines[old]
	delete(s.Machines, old)
	to := func(at *string) {
		if *at == old {
			*at = name
		}
	}
	if s.Intent != nil {
		to(&s.Intent.Machine)
		to(&s.Intent.Carrier)
	}
	if s.Bootstrap != nil {
		to(&s.Bootstrap.Machine)
	}
	if s.Rollout != nil {
		to(&s.Rollout.Machine)
	}
	if s.Rollback != nil {
		to(&s.Rollback.Machine)
	}
	for n := range s.Cordons {
		to(&s.Cordons[n].Machine)
	}
	for _, join := range s.Joins {
		to(&join.Machine)
	}
	if join := s.Joins[core.MachineKey(old)]; join != nil {
		delete(s.Joins, core.MachineKey(old))
		s.Joins[core.MachineKey(name)] = join
	}
}
