package ops

import (
	"cmp"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

var MachinesChanged = diag.New("the approved machines in Git changed after this operation was signed").
	With(remedy.Cancel.Then(remedy.Do("sign a new one")))

// adoptable returns the machines that a cluster adoption covers, or why one of them prevents it.
func adoptable(s Situation) (names []string, refuse diag.Message) {
	if *s.Spec.AdoptCluster != schema.AdoptionOf(s.In.Cluster.Machines) {
		return nil, MachinesChanged
	}
	for _, m := range s.In.Cluster.Machines {
		name := m.Metadata.Name
		seen, observed := s.In.Observed(name)
		if !m.Spec.Approved || s.Next.Machines[name].Removed || observed && seen.Mode == talos.ModeMaintenance {
			continue
		}
		if refuse := cmp.Or(s.Excluded(m).Message, s.cannotAdopt(m)); refuse != diag.None {
			return nil, refuse
		}
		names = append(names, name)
	}
	if len(names) == 0 {
		return nil, diag.New("no approved machine is configured, so there is nothing to adopt").With(remedy.Cancel)
	}
	return names, diag.None
}

func refuseAdoptCluster(s Situation) (refuse, wait diag.Message) {
	_, refuse = adoptable(s)
	return refuse, diag.None
}

// nextAdoptCluster adopts all machines in one state write, so a crash cannot leave it half done.
func nextAdoptCluster(s Situation) move {
	names, refuse := adoptable(s)
	if refuse != diag.None {
		return move{Step: stepAdopt, Pause: refuse}
	}
	for _, name := range names {
		s.adopt(name)
	}
	return move{Step: stepAdopt, Done: diag.Newf("Ichor now manages %s; differences from Git are rolled out next", plural.Of(len(names), "machine", "machines"))}
}
