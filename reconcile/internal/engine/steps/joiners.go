package steps

import (
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/problem/remedy"
	"ichor.maesh.dev/reconcile/internal/engine/core"
)

// A change to one control plane may be what lets another one join etcd, so it cannot wait for that join.

// LateJoiners returns the control planes that are no voters, and are not about to become one.
func (d *Decision) LateJoiners() []string {
	return xslices.Filter(d.Wanted, func(name string) bool { return !d.Etcd.IsVoter(name) && !d.mayJoinSoon(name) })
}

// mayJoinSoon reports whether a machine has only just started or become a learner. A join changes the
// quorum, so it should not happen in the middle of a reboot.
func (d *Decision) mayJoinSoon(name string) bool {
	if member, isLearner := d.Etcd.Member[name]; isLearner {
		join := d.Next.Joins[core.HexID(member.ID)]
		return join == nil || d.In.Elapsed(join.FirstSeen) < d.In.Timing.Patience
	}
	return d.isBeingInstalled(name) || core.RecentlyUnhealthy(d.In, d.Next, name)
}

// isBeingInstalled reports whether a machine has just got its first config, and has not failed with it.
func (d *Decision) isBeingInstalled(name string) bool {
	sent := d.Next.Machines[name].ConfigSentAt
	return !sent.IsZero() && d.In.Elapsed(sent) < d.In.Timing.ComeBack && !core.NeedsRepair(d.In, d.Next, name)
}

// Peers returns the control planes that must be healthy before one of them changes.
func (d *Decision) Peers() []string {
	late := d.LateJoiners()
	return xslices.Filter(d.Wanted, func(name string) bool { return !slices.Contains(late, name) })
}

// LeaveTwoVoters is the remedy for a voter of two that must be interrupted.
func (d *Decision) LeaveTwoVoters(name string) remedy.Remedy {
	late := d.LateJoiners()
	if len(late) == 0 {
		return remedy.Edit("add a third control plane")
	}
	return remedy.Do("let %s join etcd, or remove the voter other than %s", late[0], name)
}
