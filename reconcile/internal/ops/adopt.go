package ops

import (
	"cmp"
	"fmt"

	"ichor.maesh.dev/reconcile/internal/converge"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/reconcile/internal/upgrade"
	"ichor.maesh.dev/talos"
)

const stepAdopt = "adopt"

// refuseAdopt requires a reachable machine with a readable config, so that changes can be shown.
func refuseAdopt(s Situation) (refuse, wait string) {
	m, refuse := s.target(s.Spec.Adopt.MachineRef)
	if refuse != "" {
		return refuse, ""
	}
	name := m.Metadata.Name
	seen, ok := s.In.Observed(name)
	memory := s.Next.Machines[name]
	switch {
	case !ok:
		return s.Unobserved(m).Message, ""
	case seen.Mode != talos.ModeConfigured:
		return fmt.Sprintf("%s is in maintenance mode: there is nothing to adopt, it gets its config like any new machine", name), ""
	case seen.Config.Active == "":
		return fmt.Sprintf("the config that %s runs could not be read: %s", name, cmp.Or(seen.Problem, "no reason given")), ""
	case seen.Config.Problem != "":
		return fmt.Sprintf("the config that Git wants of %s can't be made: %s", name, seen.Config.Problem), ""
	case memory.Managed && steps.Marked(s.In, memory, seen.Config.Owner) && !upgrade.NeedsRequest(s.Decision, name):
		return fmt.Sprintf("%s is Ichor's to change already; there is nothing to adopt, so cancel this operation", name), ""
	}
	return "", ""
}

// nextAdopt marks the machine as managed. It sends nothing: a normal rollout applies any changes.
func nextAdopt(s Situation) move {
	name := s.Spec.Adopt.MachineRef.Name
	seen, _ := s.In.Observed(name)
	memory := s.Next.Machines[name]
	if memory.Managed && steps.Marked(s.In, memory, seen.Config.Owner) {
		upgrade.Request(s.Decision, name)
		upgrade.ReleaseImages(s.Decision, name)
		return move{Step: stepAdopt, Done: s.adopted(name, seen)}
	}
	if refuse, wait := refuseAdopt(s); refuse != "" {
		return move{Step: stepAdopt, Pause: refuse}
	} else if wait != "" {
		return move{Step: stepAdopt, Wait: wait}
	}
	memory.Managed, memory.ConfigDigest, memory.PersistentDigest = true, seen.Config.Active, seen.Config.Persistent
	upgrade.Request(s.Decision, name)
	upgrade.ReleaseImages(s.Decision, name)
	if seen.Config.Owner != s.In.Mark {
		memory.TakenFrom = seen.Config.Owner
	}
	return move{Step: stepAdopt, Done: s.adopted(name, seen)}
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
