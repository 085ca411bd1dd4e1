package ops

import (
	"cmp"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

var machinesChanged = diag.New("the approved machines in Git changed after this operation was signed").
	With(remedy.Cancel.Then(remedy.Do("sign a new one")))

// adoptable returns the machines that a cluster adoption covers, or why one of them prevents it.
func adoptable(s Situation) (names []string, refuse diag.Message) {
	if *s.Spec.AdoptCluster != schema.AdoptionOf(s.In.Cluster.Machines) {
		return nil, machinesChanged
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

func describeAdoptCluster(d *description) {
	switch signed := *d.spec.AdoptCluster; {
	case signed != schema.AdoptionOf(d.cluster.Machines):
		d.refuse(machinesChanged)
	case signed.Machines == 0:
		d.block("%s has no approved machines", d.cluster.Name())
	}
	d.step("Ichor takes over every approved machine of %s and rolls out the configs in Git, with reboots where Talos needs them", d.cluster.Name())
	d.warn("settings that are not in Git are removed; 'ichor plan --live' shows the changes")
	d.warn("machines that are behind the versions in Git are upgraded")
	d.warn("if another Ichor instance manages the cluster, stop it first")
}
