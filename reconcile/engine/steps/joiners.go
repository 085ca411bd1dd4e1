package steps

import (
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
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

// IsOneOfTwoVoters reports whether a machine runs a working member of an etcd that needs both of its voters.
func (d *Decision) IsOneOfTwoVoters(name string) bool {
	return d.Etcd.Voters() == 2 && d.Etcd.IsVoter(name) && d.Etcd.Joined[name]
}

// LeaveTwoVoters is the remedy for a voter of two that must be interrupted.
func (d *Decision) LeaveTwoVoters(name string) remedy.Remedy {
	late := d.LateJoiners()
	if len(late) == 0 {
		return remedy.Edit("add a third control plane")
	}
	return remedy.Do("let %[1]s join etcd, or set spec.controlPlane.count to 1, remove %[1]s, and then remove the voter other than %[2]s", late[0], name)
}
