package ops

import (
	"cmp"
	"fmt"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

const stepDefragment = "defragment"

// member checks that the target is a reachable etcd member and that every member is in joined.
func (s Situation) member(ref schema.MachineRef, joined map[string]bool) (m *schema.TalosMachine, seen core.Seen, refuse, wait string) {
	if m, refuse = s.target(ref); refuse != "" {
		return nil, seen, refuse, ""
	}
	name := m.Metadata.Name
	if !core.IsControlPlane(m) {
		return nil, seen, fmt.Sprintf("%s is a worker, and etcd runs on control planes only", name), ""
	}
	if seen, refuse = s.ours(m); refuse != "" {
		return nil, seen, refuse, ""
	}
	if !s.Etcd.Known {
		return nil, seen, "no control plane gives a member list, so whether a member is missing is not known; wait for etcd, or restore it", ""
	}
	for _, alarm := range seen.Etcd.Alarms {
		if alarm.Kind != "NOSPACE" {
			return nil, seen, fmt.Sprintf("etcd has raised the alarm %s (member %s): nothing is done to it; restore it from a backup", alarm.Kind, core.HexID(alarm.Member)), ""
		}
	}
	for _, member := range s.Etcd.Members {
		if on := s.Etcd.Machine[member.ID]; on == "" || !joined[on] {
			return nil, seen, fmt.Sprintf("%s: %s is missing; wait until all have joined, or mend it", core.CountMembers(s.Etcd), cmp.Or(on, member.Name, core.HexID(member.ID))), ""
		}
	}
	if !s.Etcd.Holds(name) {
		return nil, seen, fmt.Sprintf("%s is no member of etcd", name), ""
	}
	return m, seen, "", ""
}

func leads(seen core.Seen) bool {
	return seen.Etcd.MemberID != 0 && seen.Etcd.MemberID == seen.Etcd.Leader
}

// refuseDefragment requires all members, because the target is unresponsive while it defragments.
// The leader of several members also requires allowLeader, because writes pause.
func refuseDefragment(s Situation) (refuse, wait string) {
	m, seen, refuse, wait := s.member(s.Spec.Node.MachineRef, s.Etcd.Working)
	switch {
	case refuse != "" || wait != "":
		return refuse, wait
	case leads(seen) && len(s.Etcd.Members) > 1 && !s.Spec.Node.AllowLeader:
		return fmt.Sprintf("%s leads etcd, which would take no writes while it is defragmented; cancel this operation, sign an "+
			"etcd-forfeit-leadership of %s, and then the defragmentation again; or sign it with allowLeader: true", m.Metadata.Name, m.Metadata.Name), ""
	}
	return "", ""
}

func nextDefragment(s Situation) move {
	name := s.Spec.Node.MachineRef.Name
	switch {
	case s.Op.FailureReason != "":
		return s.failing(name)
	case s.sent(core.ActDefragment) > 0:
		seen, _ := s.In.Observed(name)
		return move{Step: stepDefragment, Done: fmt.Sprintf("etcd on %s is defragmented: its database takes %s, of which %s are in use, and no alarm stands", name,
			size(seen.Etcd.DBSize), size(seen.Etcd.DBSizeInUse))}
	}
	refuse, wait := refuseDefragment(s)
	if held, is := s.held(name, refuse, wait); is {
		return held
	}
	seen, _ := s.In.Observed(name)
	return move{Step: stepDefragment, act: &core.Action{Kind: core.ActDefragment, Machine: name, UUID: seen.UUID, Boot: seen.BootID, Attempt: 1,
		Facts: map[string]string{"leads": core.YesNo(leads(seen))},
		Why:   fmt.Sprintf("etcd on %s is defragmented, as %s asks; its database takes %s, of which %s are in use", name, s.Op.Name, size(seen.Etcd.DBSize), size(seen.Etcd.DBSizeInUse))}}
}

// resolveDefragment requires a successful reply and no remaining alarm. Ichor disarms none, because
// a user should find out what filled the database. Without a reply, the outcome stays unknown.
func resolveDefragment(s Situation, intent statefile.Intent) steps.Outcome {
	name := intent.Machine
	seen, ok := s.In.Observed(name)
	answers := ok && seen.Etcd.MemberID != 0 && seen.Etcd.ServiceHealthy == talos.Yes
	age := s.In.IntentAge(intent)
	switch {
	case answers && len(seen.Etcd.Alarms) > 0 && intent.Outcome == statefile.OutcomeOK:
		return steps.Outcome{Result: steps.ResolveTimedOut, Message: "it replied, and an alarm stands", Failure: fmt.Sprintf("etcd on %s is defragmented (its database takes %s, of which %s are in use), "+
			"and an alarm stands: %s; Ichor disarms none: see that there is room, and then talosctl -n %s etcd alarm disarm", name, size(seen.Etcd.DBSize),
			size(seen.Etcd.DBSizeInUse), seen.Etcd.Alarms[0].Kind, s.In.Endpoint(name))}
	case answers && len(seen.Etcd.Errors) == 0 && intent.Outcome == statefile.OutcomeOK:
		return steps.Outcome{Result: steps.ResolveDone, Message: "it replied, and its etcd answers"}
	case answers && intent.Outcome == statefile.OutcomeUnknown, answers && intent.Outcome == "" && age >= s.In.Timing.Patience:
		return steps.Outcome{Result: steps.ResolveTimedOut, Message: "its etcd answers again, and what became of the defragmentation is not known", Failure: fmt.Sprintf("what became of the defragmentation on "+
			"%s is not known (%s); its etcd answers again, and its database takes %s, of which %s are in use: it is done again only when this operation is resumed", name,
			cmp.Or(intent.Message, "no answer came"), size(seen.Etcd.DBSize), size(seen.Etcd.DBSizeInUse))}
	case age >= s.In.Timing.Defragment+s.In.Timing.ComeBack:
		return steps.Outcome{Result: steps.ResolveTimedOut, Message: "its etcd doesn't answer", Failure: fmt.Sprintf("etcd on %s has not answered since it was defragmented (its service is %s): %s",
			name, cmp.Or(seen.Etcd.Service, "not listed"), cmp.Or(seen.Etcd.ServiceMessage, "no message"))}
	}
	return steps.Waiting(fmt.Sprintf("etcd on %s is defragmented, and answers nobody meanwhile", name))
}

// size formats a byte count in MiB.
func size(bytes int64) string {
	const mib = 1 << 20
	if bytes < 10*mib {
		return fmt.Sprintf("%.1f MiB", float64(bytes)/mib)
	}
	return fmt.Sprintf("%d MiB", bytes/mib)
}

func describeDefragment(d *description, _ *schema.TalosMachine, node schema.NodeOperation) {
	name, allowLeader := node.MachineRef.Name, node.AllowLeader
	only := len(d.controlPlanes()) == 1
	d.step("it starts when all etcd members are there and healthy")
	d.step("the database of %s is defragmented, which may take 10 minutes; the member answers nothing meanwhile", name)
	d.step("afterwards etcd must have no alarms; Ichor doesn't disarm any")
	switch {
	case only:
		d.warn("%s is the only etcd member: the Kubernetes API of %s answers nothing until it is done", name, d.cluster.Name())
	case allowLeader:
		d.warn("if %s leads etcd, writes pause while it is defragmented", name)
	default:
		d.warn("if %s leads etcd the operation pauses, and nothing is defragmented; give --allow-leader, or have it forfeit its leadership first", name)
	}
}
