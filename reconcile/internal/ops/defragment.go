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
		return nil, seen, fmt.Sprintf("%s is a worker and does not run etcd", name), ""
	}
	if seen, refuse = s.ours(m); refuse != "" {
		return nil, seen, refuse, ""
	}
	if !s.Etcd.Known {
		return nil, seen, "cannot check etcd's health, because no control plane returns a member list; wait for etcd, or restore it", ""
	}
	for _, alarm := range seen.Etcd.Alarms {
		if alarm.Kind != "NOSPACE" {
			return nil, seen, fmt.Sprintf("etcd has a %s alarm (member %s); restore it from a backup", alarm.Kind, core.HexID(alarm.Member)), ""
		}
	}
	for _, member := range s.Etcd.Members {
		if on := s.Etcd.Machine[member.ID]; on == "" || !joined[on] {
			return nil, seen, fmt.Sprintf("%s: %s is unavailable; wait for it, or repair it", core.CountMembers(s.Etcd), cmp.Or(on, member.Name, core.HexID(member.ID))), ""
		}
	}
	if !s.Etcd.Holds(name) {
		return nil, seen, fmt.Sprintf("%s is not an etcd member", name), ""
	}
	return m, seen, "", ""
}

// refuseDefragment requires all members, because the target is unresponsive while it defragments.
// The leader of several members also requires allowLeader, because writes pause.
func refuseDefragment(s Situation) (refuse, wait string) {
	m, seen, refuse, wait := s.member(s.Spec.Node.MachineRef, s.Etcd.Working)
	switch {
	case refuse != "" || wait != "":
		return refuse, wait
	case seen.Leads() && len(s.Etcd.Members) > 1 && !s.Spec.Node.AllowLeader:
		return fmt.Sprintf("%s is the etcd leader, so defragmenting it would pause writes; "+
			"cancel this operation, then run etcd-forfeit-leadership on %s first, or sign it again with allowLeader: true",
			m.Metadata.Name, m.Metadata.Name), ""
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
		return move{Step: stepDefragment, Done: fmt.Sprintf("defragmented etcd on %s (database size %s, %s in use); there are no alarms", name,
			size(seen.Etcd.DBSize), size(seen.Etcd.DBSizeInUse))}
	}
	refuse, wait := refuseDefragment(s)
	if held, is := s.held(name, refuse, wait); is {
		return held
	}
	seen, _ := s.In.Observed(name)
	return move{Step: stepDefragment, act: &core.Action{Kind: core.ActDefragment, Machine: name, UUID: seen.UUID, Boot: seen.BootID, Attempt: 1,
		Facts: map[string]string{"leads": core.YesNo(seen.Leads())},
		Why:   fmt.Sprintf("defragmenting etcd on %s for operation %s (database size %s, %s in use)", name, s.Op.Name, size(seen.Etcd.DBSize), size(seen.Etcd.DBSizeInUse))}}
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
		return steps.Outcome{Result: steps.ResolveTimedOut, Message: "it finished, but an alarm is active",
			Failure: fmt.Sprintf("defragmented etcd on %s (database size %s, %s in use), but the %s alarm is still active; "+
				"Ichor does not disarm alarms, so free up space and run 'talosctl -n %s etcd alarm disarm'", name, size(seen.Etcd.DBSize),
				size(seen.Etcd.DBSizeInUse), seen.Etcd.Alarms[0].Kind, s.In.Endpoint(name))}
	case answers && len(seen.Etcd.Errors) == 0 && intent.Outcome == statefile.OutcomeOK:
		return steps.Outcome{Result: steps.ResolveDone, Message: "it finished, and etcd responds"}
	case answers && intent.Outcome == statefile.OutcomeUnknown, answers && intent.Outcome == "" && age >= s.In.Timing.Patience:
		return steps.Outcome{Result: steps.ResolveTimedOut, Message: "etcd responds again, but the result of the defragmentation is unknown",
			Failure: fmt.Sprintf("the result of the defragmentation on %s is unknown (%s); etcd responds again (database size %s, %s in use); "+
				"resume this operation to retry", name,
				cmp.Or(intent.Message, "no response"), size(seen.Etcd.DBSize), size(seen.Etcd.DBSizeInUse))}
	case age >= s.In.Timing.Defragment+s.In.Timing.ComeBack:
		return steps.Outcome{Result: steps.ResolveTimedOut, Message: "etcd does not respond",
			Failure: fmt.Sprintf("etcd on %s has not responded since the defragmentation (its service is %s): %s",
				name, cmp.Or(seen.Etcd.Service, "not listed"), cmp.Or(seen.Etcd.ServiceMessage, "no message"))}
	}
	return steps.Waiting(fmt.Sprintf("defragmenting etcd on %s; the member does not respond until it finishes", name))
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
	d.step("it starts when all etcd members are healthy")
	d.step("etcd on %s is defragmented, which can take 10 minutes; the member does not respond during that time", name)
	d.step("etcd must have no alarms afterwards; Ichor does not disarm them")
	switch {
	case only:
		d.warn("%s is the only etcd member, so the Kubernetes API of %s is unavailable during the defragmentation", name, d.cluster.Name())
	case allowLeader:
		d.warn("if %s is the etcd leader, writes pause during the defragmentation", name)
	default:
		d.warn("if %s is the etcd leader, the operation pauses without defragmenting; use --allow-leader, or move the leadership first", name)
	}
}
