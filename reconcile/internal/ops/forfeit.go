package ops

import (
	"cmp"
	"fmt"

	"ichor.maesh.dev/reconcile/internal/converge"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

const stepForfeit = "forfeit"

// refuseForfeit requires the target to lead a multi-member etcd cluster.
func refuseForfeit(s Situation) (refuse, wait string) {
	m, seen, refuse := s.member()
	switch {
	case refuse != "":
		return refuse, ""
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
	if s.sent(core.ActForfeit) > 0 && ok && seen.Etcd.Leader != 0 && !seen.Leads() {
		return move{Step: stepForfeit, Done: fmt.Sprintf("%s is now the etcd leader instead of %s", cmp.Or(s.Etcd.Machine[seen.Etcd.Leader], core.HexID(seen.Etcd.Leader)), name)}
	}
	refuse, wait := refuseForfeit(s)
	if held, is := s.held(name, refuse, wait); is {
		return held
	}
	return move{Step: stepForfeit, act: converge.ForfeitAction(name, seen, "for operation "+s.Op.Name)}
}

func resolveForfeit(s Situation, intent statefile.Intent) steps.Outcome {
	return converge.ResolveForfeit(s.In, intent, "; check the machine, and resume this operation once it responds")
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
