package verdicts

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/nodeaddress"
	"ichor.maesh.dev/reconcile/engine/steps"
)

// mostJoinAddresses limits the addresses in a message.
const mostJoinAddresses = 6

// joining is the status of a control plane that is no etcd voter.
func joining(d *steps.Decision, name string, seen core.Seen) core.Verdict {
	service := cmp.Or(seen.Etcd.Service, "not listed")
	tried := seen.Etcd.JoinAddresses
	if len(tried) == 0 || !core.NeedsRepair(d.In, d.Next, name) {
		return core.Verdictf("Joining", "%s has not joined etcd yet (its etcd service is %s)%s", name, service, core.DeadMemberHint(d.In, d.Etcd))
	}
	listening := etcdAddresses(d)
	if len(listening) == 0 || core.ContainsAny(listening, tried) {
		return core.Verdictf("Joining", "%s has not joined etcd yet (its etcd service is %s); it tries %s%s",
			name, service, plural.List(tried, mostJoinAddresses), core.DeadMemberHint(d.In, d.Etcd))
	}
	return core.Verdictf("JoinStuck", "%s cannot reach etcd: it tries %s, but etcd listens only on %s",
		name, plural.List(tried, mostJoinAddresses), plural.List(listening, mostJoinAddresses)).
		With(remedy.Edit("set nodeIP.validSubnets of the control planes to etcd's network"), remedy.Edit("enable discovery"))
}

// etcdAddresses returns the addresses on which the voters listen. It returns none unless all are known.
func etcdAddresses(d *steps.Decision) (all []string) {
	for _, member := range d.Etcd.Members {
		if member.Learner {
			continue
		}
		seen, _ := d.In.Observed(d.Etcd.Machine[member.ID])
		addresses := nodeaddress.EtcdListens(seen.Observation)
		if len(addresses) == 0 {
			return nil
		}
		all = append(all, addresses...)
	}
	slices.Sort(all)
	return all
}
