package ops

import (
	"cmp"
	"fmt"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/upgrade"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

const stepAdopt = "adopt"

func refuseAdopt(s Situation) (refuse, wait diag.Message) {
	m, refuse := s.Target(s.Spec.Adopt.MachineRef)
	if refuse == diag.None {
		refuse = s.cannotAdopt(m)
	}
	if name := s.Spec.Adopt.MachineRef.Name; refuse == diag.None && s.isAdopted(name) && !upgrade.NeedsRequest(s.Decision, name) {
		refuse = diag.Newf("%s is already managed by this Ichor instance", name).With(remedy.Cancel)
	}
	return refuse, diag.None
}

// cannotAdopt requires a reachable machine with a readable config, so that changes can be shown.
func (s Situation) cannotAdopt(m *schema.TalosMachine) diag.Message {
	name := m.Metadata.Name
	switch seen, ok := s.In.Observed(name); {
	case !ok:
		return s.Unobserved(m).Message
	case seen.Mode != talos.ModeConfigured:
		return diag.Newf("%s is in maintenance mode and needs no adoption; it is configured like any new machine", name)
	case seen.Config.Active == "":
		return diag.Newf("cannot read the config of %s: %s", name, cmp.Or(seen.Problem, "no reason given"))
	case seen.Config.Problem != "":
		return diag.Newf("cannot render the config of %s: %s", name, seen.Config.Problem)
	}
	return diag.None
}

func nextAdopt(s Situation) move {
	name := s.Spec.Adopt.MachineRef.Name
	if !s.isAdopted(name) {
		if refuse, _ := refuseAdopt(s); refuse != diag.None {
			return move{Step: stepAdopt, Pause: refuse}
		}
	}
	s.adopt(name)
	seen, _ := s.In.Observed(name)
	return move{Step: stepAdopt, Done: diag.New(s.adopted(name, seen))}
}

func (s Situation) isAdopted(name string) bool {
	seen, _ := s.In.Observed(name)
	memory := s.Next.Machines[name]
	return memory.Managed && core.Marked(s.In, memory, seen.Config.Owner)
}

// adopt marks a machine as managed. It sends nothing: a normal rollout applies any changes.
func (s Situation) adopt(name string) {
	if !s.isAdopted(name) {
		seen, _ := s.In.Observed(name)
		memory := s.Next.Machines[name]
		memory.Managed, memory.ConfigDigest, memory.PersistentDigest = true, seen.Config.Active, seen.Config.Persistent
		if seen.Config.Owner != s.In.Mark {
			memory.TakenFrom = seen.Config.Owner
		}
	}
	upgrade.Request(s.Decision, name)
	upgrade.RequestKubeletDowngrade(s.Decision, name)
	upgrade.ReleaseImages(s.Decision, name)
}

func (s Situation) adopted(name string, seen core.Seen) string {
	said := fmt.Sprintf("Ichor now manages %s", name)
	if taken := s.Next.Machines[name].TakenFrom; taken != "" {
		said += fmt.Sprintf(", taken over from the Ichor instance with state ID %s, which stops managing it once the new config is applied", taken)
	}
	if seen.Config.Diff == "" {
		return said
	}
	return said + "; its config differs from Git" + converge.DescribeDifference(seen.Config) + ", and the changes are rolled out next"
}
