package ops

import (
	"cmp"
	"fmt"

	"ichor.maesh.dev/reconcile/internal/converge"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/reconcile/internal/upgrade"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

const stepAdopt = "adopt"

func refuseAdopt(s Situation) (refuse, wait string) {
	m, refuse := s.target(s.Spec.Adopt.MachineRef)
	if refuse == "" {
		refuse = s.cannotAdopt(m)
	}
	if name := s.Spec.Adopt.MachineRef.Name; refuse == "" && s.isAdopted(name) && !upgrade.NeedsRequest(s.Decision, name) {
		refuse = fmt.Sprintf("%s is Ichor's to change already; there is nothing to adopt, so cancel this operation", name)
	}
	return refuse, ""
}

// cannotAdopt requires a reachable machine with a readable config, so that changes can be shown.
func (s Situation) cannotAdopt(m *schema.TalosMachine) string {
	name := m.Metadata.Name
	switch seen, ok := s.In.Observed(name); {
	case !ok:
		return s.Unobserved(m).Message
	case seen.Mode != talos.ModeConfigured:
		return fmt.Sprintf("%s is in maintenance mode: there is nothing to adopt, it gets its config like any new machine", name)
	case seen.Config.Active == "":
		return fmt.Sprintf("the config that %s runs could not be read: %s", name, cmp.Or(seen.Problem, "no reason given"))
	case seen.Config.Problem != "":
		return fmt.Sprintf("the config that Git wants of %s can't be made: %s", name, seen.Config.Problem)
	}
	return ""
}

func nextAdopt(s Situation) move {
	name := s.Spec.Adopt.MachineRef.Name
	if !s.isAdopted(name) {
		if refuse, _ := refuseAdopt(s); refuse != "" {
			return move{Step: stepAdopt, Pause: refuse}
		}
	}
	s.adopt(name)
	seen, _ := s.In.Observed(name)
	return move{Step: stepAdopt, Done: s.adopted(name, seen)}
}

func (s Situation) isAdopted(name string) bool {
	seen, _ := s.In.Observed(name)
	memory := s.Next.Machines[name]
	return memory.Managed && steps.Marked(s.In, memory, seen.Config.Owner)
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
	upgrade.ReleaseImages(s.Decision, name)
}

func (s Situation) adopted(name string, seen core.Seen) string {
	said := fmt.Sprintf("%s is Ichor's to change from now on", name)
	if taken := s.Next.Machines[name].TakenFrom; taken != "" {
		said += fmt.Sprintf(", taken over from the state with the mark %s, whose Ichor leaves it alone once the config bears this one's", taken)
	}
	if seen.Config.Diff == "" {
		return said
	}
	return said + "; what differs from Git" + converge.SummarizeDiff(seen.Config.Diff) + " is rolled out next"
}

func describeAdopt(d *description) {
	ref := d.spec.Adopt.MachineRef
	name := ref.Name
	d.target(ref)
	d.step("from then on Ichor changes %s: its config becomes what Git says, live where Talos can, staged for a reboot where it can't", name)
	d.warn("'ichor plan --live' shows the changes; what stands in the machine's config and not in Git goes")
	d.warn("if %s is managed by another Ichor, this one takes it over; stop the other one first", name)
	if d.state == nil || d.state.Machines[name] == nil || core.FindCondition(d.state.Machines[name], core.ConditionUpgradePending) != nil {
		d.warn("if %s is behind the versions in Git, this starts its Talos upgrade and the cluster's Kubernetes upgrade", name)
	} else if d.state.Machines[name].Managed && d.lastSeen(name) != "ManagedElsewhere" {
		d.block("%s is managed by this Ichor already, so nothing would change", name)
	}
}
