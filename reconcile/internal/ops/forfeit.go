package ops

import (
	"cmp"
	"fmt"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

const stepForfeit = "forfeit"

// mostForfeits allows a retry: Talos picks the first other member, and an election may interfere.
const mostForfeits = 2

// refuseForfeit requires the target to lead a multi-member etcd cluster.
func refuseForfeit(s Situation) (refuse, wait string) {
	m, seen, refuse, wait := s.member(s.Spec.Node.MachineRef, s.Etcd.Joined)
	switch {
	case refuse != "" || wait != "":
		return refuse, wait
	case len(s.Etcd.Members) < 2:
		return fmt.Sprintf("%s is the only etcd member, so no other member can become the leader", m.Metadata.Name), ""
	case !seen.Leads():
		return fmt.Sprintf("%s is not the etcd leader (current leader: %s); cancel this operation", m.Metadata.Name, cmp.Or(s.Etcd.Machine[seen.Etcd.Leader], "none")), ""
	}
	return "", ""
}

func nextForfeit(s Situation) move {
	name := s.Spec.Node.MachineRef.Name
	seen, ok := s.In.Observed(name)
	switch {
	case s.Op.FailureReason != "":
		return s.failing(name)
	case s.sent(core.ActForfeit) > 0 && ok && seen.Etcd.Leader != 0 && !seen.Leads():
		return move{Step: stepForfeit, Done: fmt.Sprintf("%s is now the etcd leader instead of %s", cmp.Or(s.Etcd.Machine[seen.Etcd.Leader], core.HexID(seen.Etcd.Leader)), name)}
	}
	refuse, wait := refuseForfeit(s)
	if held, is := s.held(name, refuse, wait); is {
		return held
	}
	return move{Step: stepForfeit, act: &core.Action{Kind: core.ActForfeit, Machine: name, UUID: seen.UUID, Boot: seen.BootID, Attempt: 1,
		Facts: map[string]string{"leads": "yes"}, Why: fmt.Sprintf("moving etcd leadership away from %s for operation %s", name, s.Op.Name)}}
}

// resolveForfeit waits for another leader.
func resolveForfeit(s Situation, intent statefile.Intent) steps.Outcome {
	name := intent.Machine
	seen, ok := s.In.Observed(name)
	age := s.In.IntentAge(intent)
	switch {
	case ok && seen.Etcd.Leader != 0 && seen.Etcd.MemberID != 0 && !seen.Leads():
		return steps.Outcome{Result: steps.ResolveDone, Message: "another member is the leader"}
	case ok && seen.Leads() && age >= s.In.Timing.ServiceQuiet && intent.Outcome != "" || age >= s.In.Timing.Patience:
		e := steps.Outcome{Result: steps.ResolveTimedOut, Message: "it is still the leader"}
		switch {
		case !ok:
			e.Message = "it is unreachable"
			e.Failure = fmt.Sprintf("%s has been unreachable since the request to forfeit etcd leadership, so the result is unknown; "+
				"check the machine, and resume this operation once it responds", name)
		case intent.Attempt >= mostForfeits:
			e.Failure = fmt.Sprintf("%s is still the etcd leader after %d requests to forfeit leadership (response: %s)", name, intent.Attempt,
				cmp.Or(intent.Message, "ok"))
		}
		return e
	}
	return steps.Waiting(fmt.Sprintf("moving etcd leadership away from %s", name))
}

func describeForfeit(d *description, _ *schema.TalosMachine, node schema.NodeOperation) {
	name := node.MachineRef.Name
	d.step("it starts when %s is the etcd leader and all members are healthy", name)
	d.step("%s forfeits leadership; the operation completes when it reports another leader", name)
	d.warn("writes pause briefly during the election")
	if members := d.controlPlanes(); len(members) == 1 {
		d.block("%s is the only control plane, so no other member can become the leader", members[0])
	}
}
