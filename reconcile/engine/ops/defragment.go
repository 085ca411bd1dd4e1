package ops

import (
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

const stepDefragment = "defragment"

// etcdTarget checks that the target is a reachable control plane of an etcd that responds.
func (s Situation) etcdTarget() (m *schema.TalosMachine, seen core.Seen, refuse diag.Message) {
	if m, refuse = s.Target(s.Spec.Node.MachineRef); refuse != diag.None {
		return nil, seen, refuse
	}
	if !core.IsControlPlane(m) {
		return nil, seen, diag.Newf("%s is a worker and does not run etcd", m.Metadata.Name)
	}
	if seen, refuse = s.Ours(m); refuse == diag.None && !s.Etcd.Known {
		refuse = diag.New("cannot check etcd's health, because no control plane returns a member list").
			With(remedy.Do("wait for etcd, or restore it"))
	}
	return m, seen, refuse
}

// Member checks that the target is an etcd member, and that every member has joined.
func (s Situation) Member() (m *schema.TalosMachine, seen core.Seen, refuse diag.Message) {
	switch m, seen, refuse = s.etcdTarget(); {
	case refuse != diag.None:
	case s.Etcd.Corrupt():
		refuse = diag.New(s.Etcd.DescribeAlarms()).With(core.SeeStatus)
	case s.Etcd.Unavailable("") != "":
		refuse = diag.Newf("%s: %s is unavailable", core.CountMembers(s.Etcd), s.Etcd.Unavailable("")).
			With(remedy.Do("wait for it, or repair it"))
	case !s.Etcd.Holds(m.Metadata.Name):
		refuse = diag.Newf("%s is not an etcd member", m.Metadata.Name)
	}
	return m, seen, refuse
}

// refuseDefragment requires all members, because the target is unresponsive while it defragments.
// The leader of several members also requires allowLeader, unless etcd refuses writes anyway.
func refuseDefragment(s Situation) (refuse, wait diag.Message) {
	m, seen, refuse := s.Member()
	pausesWrites := seen.Leads() && len(s.Etcd.Members) > 1 && !s.Etcd.ReadOnly()
	if refuse == diag.None && pausesWrites && !s.Spec.Node.AllowLeader {
		return diag.Newf("%s is the etcd leader, so defragmenting it would pause writes", m.Metadata.Name).
			With(remedy.Cancel.Then(remedy.Run("ichor etcd defrag %s --allow-leader", m.Metadata.Name))), diag.None
	}
	return refuse, diag.None
}

func nextDefragment(s Situation) move {
	name := s.Spec.Node.MachineRef.Name
	seen, _ := s.In.Observed(name)
	if s.sent(core.ActDefragment) > 0 {
		s.Next.Machines[name].Conditions.Drop(core.ConditionDefragmentFailed)
		return move{Step: stepDefragment, Done: diag.Newf("defragmented etcd on %s (%s)%s", name, converge.DatabaseSize(seen), s.alarmNote())}
	}
	refuse, wait := refuseDefragment(s)
	if held, is := s.held(name, refuse, wait); is {
		return held
	}
	return move{Step: stepDefragment, act: converge.DefragmentAction(name, seen, "for operation "+s.Op.Name)}
}

// alarmNote is the suffix for the result of an operation that leaves an alarm active.
func (s Situation) alarmNote() diag.Message {
	if !s.Etcd.ReadOnly() {
		return diag.None
	}
	return diag.Newf("; %s", s.Etcd.DescribeAlarms()).With(core.SeeStatus)
}

func resolveDefragment(s Situation, intent clusterstate.Intent) steps.Outcome {
	return converge.ResolveDefragment(s.In, intent, remedy.Resume.When("to retry"))
}
