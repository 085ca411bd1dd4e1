package ops

import (
	"fmt"

	"ichor.maesh.dev/reconcile/internal/converge"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

const stepDefragment = "defragment"

// etcdTarget checks that the target is a reachable control plane of an etcd that responds.
func (s Situation) etcdTarget() (m *schema.TalosMachine, seen core.Seen, refuse string) {
	if m, refuse = s.target(s.Spec.Node.MachineRef); refuse != "" {
		return nil, seen, refuse
	}
	if !core.IsControlPlane(m) {
		return nil, seen, fmt.Sprintf("%s is a worker and does not run etcd", m.Metadata.Name)
	}
	if seen, refuse = s.ours(m); refuse == "" && !s.Etcd.Known {
		refuse = "cannot check etcd's health, because no control plane returns a member list; wait for etcd, or restore it"
	}
	return m, seen, refuse
}

// member checks that the target is an etcd member, and that every member has joined.
func (s Situation) member() (m *schema.TalosMachine, seen core.Seen, refuse string) {
	switch m, seen, refuse = s.etcdTarget(); {
	case refuse != "":
	case s.Etcd.Corrupt():
		refuse = s.Etcd.DescribeAlarms() + "; " + core.SeeStatus(s.In)
	case s.Etcd.Unavailable("") != "":
		refuse = fmt.Sprintf("%s: %s is unavailable; wait for it, or repair it", core.CountMembers(s.Etcd), s.Etcd.Unavailable(""))
	case !s.Etcd.Holds(m.Metadata.Name):
		refuse = fmt.Sprintf("%s is not an etcd member", m.Metadata.Name)
	}
	return m, seen, refuse
}

// refuseDefragment requires all members, because the target is unresponsive while it defragments.
// The leader of several members also requires allowLeader, unless etcd refuses writes anyway.
func refuseDefragment(s Situation) (refuse, wait string) {
	m, seen, refuse := s.member()
	if refuse == "" && seen.Leads() && len(s.Etcd.Members) > 1 && !s.Spec.Node.AllowLeader && !s.Etcd.ReadOnly() {
		return fmt.Sprintf("%s is the etcd leader, so defragmenting it would pause writes; cancel this operation, then run %s", m.Metadata.Name,
			core.EtcdCommand(s.In.Cluster.Name(), "defrag", m.Metadata.Name, "--allow-leader")), ""
	}
	return refuse, ""
}

func nextDefragment(s Situation) move {
	name := s.Spec.Node.MachineRef.Name
	seen, _ := s.In.Observed(name)
	if s.sent(core.ActDefragment) > 0 {
		core.DropCondition(s.Next.Machines[name], core.ConditionDefragmentFailed)
		return move{Step: stepDefragment, Done: fmt.Sprintf("defragmented etcd on %s (%s)%s", name, converge.DatabaseSize(seen), s.alarmNote())}
	}
	refuse, wait := refuseDefragment(s)
	if held, is := s.held(name, refuse, wait); is {
		return held
	}
	return move{Step: stepDefragment, act: converge.DefragmentAction(name, seen, "for operation "+s.Op.Name)}
}

// alarmNote is the suffix for the result of an operation that leaves an alarm active.
func (s Situation) alarmNote() string {
	if !s.Etcd.ReadOnly() {
		return ""
	}
	return "; " + s.Etcd.DescribeAlarms() + "; " + core.SeeStatus(s.In)
}

func resolveDefragment(s Situation, intent statefile.Intent) steps.Outcome {
	return converge.ResolveDefragment(s.In, intent, "; resume this operation to retry")
}

func describeDefragment(d *description, _ *schema.TalosMachine, node schema.NodeOperation) {
	name, allowLeader := node.MachineRef.Name, node.AllowLeader
	only := len(d.controlPlanes()) == 1
	d.step("it starts when all etcd members are healthy")
	d.step("etcd on %s is defragmented, which can take 10 minutes; the member does not respond during that time", name)
	d.step("it completes when the member responds again; it disarms no alarm")
	switch {
	case only:
		d.warn("%s is the only etcd member, so the Kubernetes API of %s is unavailable during the defragmentation", name, d.cluster.Name())
	case d.state != nil && d.state.Ready.Reason == core.ReasonEtcdNoSpace:
	case allowLeader:
		d.warn("if %s is the etcd leader, writes pause during the defragmentation", name)
	default:
		d.warn("if %s is the etcd leader, the operation pauses without defragmenting; use --allow-leader, or move the leadership first", name)
	}
}
