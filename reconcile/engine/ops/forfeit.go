package ops

import (
	"cmp"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

const stepForfeit = "forfeit"

// refuseForfeit requires the target to lead a multi-member etcd cluster.
func refuseForfeit(s Situation) (refuse, wait diag.Message) {
	m, seen, refuse := s.Member()
	switch {
	case refuse != diag.None:
		return refuse, diag.None
	case len(s.Etcd.Members) < 2:
		return diag.Newf("%s is the only etcd member, so no other member can become the leader", m.Metadata.Name), diag.None
	case !seen.Leads():
		return diag.Newf("%s is not the etcd leader (current leader: %s)", m.Metadata.Name, cmp.Or(s.Etcd.Machine[seen.Etcd.Leader], "none")).
			With(remedy.Cancel), diag.None
	}
	return diag.None, diag.None
}

func nextForfeit(s Situation) move {
	name := s.Spec.Node.MachineRef.Name
	seen, ok := s.In.Observed(name)
	if s.sent(core.ActForfeit) > 0 && ok && seen.Etcd.Leader != 0 && !seen.Leads() {
		return move{Step: stepForfeit, Done: diag.Newf("%s is now the etcd leader instead of %s", cmp.Or(s.Etcd.Machine[seen.Etcd.Leader], core.HexID(seen.Etcd.Leader)), name)}
	}
	refuse, wait := refuseForfeit(s)
	if held, is := s.held(name, refuse, wait); is {
		return held
	}
	return move{Step: stepForfeit, act: converge.ForfeitAction(name, seen, "for operation "+s.Op.Name)}
}

func resolveForfeit(s Situation, intent clusterstate.Intent) steps.Outcome {
	return converge.ResolveForfeit(s.In, intent, remedy.Do("check the machine, and wait until it responds").Then(remedy.Resume))
}
