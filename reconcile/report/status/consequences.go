package status

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// needEtcd are the reasons that a fault of all of etcd explains.
var needEtcd = []string{core.ConditionEtcdOverQuota, "EndpointDown", core.WorkloadsUnchecked, core.ConditionMembersMissing}

// needQuorum are those that only its loss explains. An alarm leaves the members and Nodes healthy.
var needQuorum = []string{"EtcdUnhealthy", "NotReady", "NodeNotReady"}

// leftByFailure are the reasons that a machine gets as a result of failed work on it.
var leftByFailure = []string{"Cordoned", core.ConditionBootEntryUnknown}

// linkProblems marks each problem that follows from another. A consequence has none of its own.
func (c *ClusterStatus) linkProblems(list []Problem) {
	if root := c.interruptedRestore(list); root != nil {
		link(list, *root, c.followsRestore)
	}
	// Failed work comes first, because it can also be why etcd is down.
	for _, root := range list {
		if reason.Status.Of(root.Reason).Is(reason.ExplainsDown) && !c.heldByEtcd(list, root) {
			link(list, root, func(p Problem) bool { return c.followsWork(p, root) })
		}
	}
	if root := xslices.Find(list, isHold); root != nil { // It shows the gate too, after the revert that may open it.
		link(list, *root, func(p Problem) bool { return p.Reason == "GateBlocked" })
	}
	if root := xslices.Find(list, isEtcdFault); root != nil {
		link(list, *root, func(p Problem) bool { return c.followsEtcd(p, *root) || c.heldByEtcd(list, p) })
	}
}

func link(list []Problem, root Problem, follows func(Problem) bool) {
	for n, p := range list {
		if p.FollowsFrom == "" && follows(p) {
			list[n].FollowsFrom = cmp.Or(root.FollowsFrom, root.ID)
		}
	}
}

// interruptedRestore returns the problem of a restore that has paused after it began to wipe machines, or nil.
func (c *ClusterStatus) interruptedRestore(list []Problem) *Problem {
	op := xslices.Find(c.Operations, func(op OperationStatus) bool {
		return op.WayOut != "" && op.Phase == string(clusterstate.OperationPaused)
	})
	if op == nil {
		return nil
	}
	return xslices.Find(list, func(p Problem) bool { return p.ID == OperationID(op.Name) })
}

// followsRestore reports whether only the end of a restore can end a problem. A machine that is unreachable has its own cause.
func (c *ClusterStatus) followsRestore(p Problem) bool {
	if p.Kind == KindBackup {
		return p.Reason == "Stale"
	}
	if p.Reason == core.ConditionNoQuorum {
		return !c.quorumUnobserved()
	}
	return c.ofControlPlane(p) && (slices.Contains(needQuorum, p.Reason) || p.Reason == "Cordoned")
}

func isEtcdFault(p Problem) bool { return p.Kind == KindEtcd }

// heldByEtcd reports whether a wiped control plane has no etcd to join, so that an approval would not help.
func (c *ClusterStatus) heldByEtcd(list []Problem, p Problem) bool {
	noQuorum := slices.ContainsFunc(list, func(p Problem) bool { return p.Reason == core.ConditionNoQuorum })
	return noQuorum && p.Reason == "NeedsApproval" && c.ofControlPlane(p)
}

func (c *ClusterStatus) followsWork(p, work Problem) bool {
	if p.Reason == core.ConditionNoQuorum {
		return work.Kind == KindChange && c.ofEveryControlPlane(work) && !c.quorumUnobserved()
	}
	if p.Reason == "Unreachable" {
		return false // The machine may have died since, and no remedy of the work could reach it.
	}
	if p.Kind != KindMachine && !slices.Contains(leftByFailure, p.Reason) {
		return false
	}
	return containsAll(work.Machines, p.Machines)
}

func (c *ClusterStatus) followsEtcd(p, fault Problem) bool {
	if slices.Contains(needEtcd, p.Reason) {
		return true
	}
	if fault.Reason != core.ConditionNoQuorum {
		return false
	}
	if slices.Contains(needQuorum, p.Reason) {
		return true
	}
	// Another machine at a control plane's address needs its own remedy.
	return p.Kind == KindMachine && p.Reason != "WrongMachine" && c.ofControlPlane(p)
}

func (c *ClusterStatus) ofControlPlane(p Problem) bool {
	return slices.ContainsFunc(c.Machines, func(m MachineStatus) bool {
		return m.Role == string(schema.RoleControlPlane) && slices.Contains(p.Machines, m.Name)
	})
}

func (c *ClusterStatus) ofEveryControlPlane(p Problem) bool {
	return !c.anyMember(func(m MachineStatus) bool {
		return m.Role == string(schema.RoleControlPlane) && !slices.Contains(p.Machines, m.Name)
	})
}

// deferToEtcd drops the remedies that would be blocked, or wait, until etcd works again.
func (c *ClusterStatus) deferToEtcd(list []Problem) {
	if !slices.ContainsFunc(list, isEtcdFault) {
		return
	}
	for n, p := range list {
		if p.Kind == KindEtcd || p.Kind == KindOperation {
			continue
		}
		if c.ofControlPlane(p) && (p.Kind == KindMachine || p.Kind == KindChange || p.Reason == core.ConditionBootEntryUnknown) {
			continue // Its repair may be that of etcd.
		}
		list[n].Remedies = slices.DeleteFunc(slices.Clone(p.Remedies), remedy.Remedy.Signs)
		if len(list[n].Remedies) == 0 || p.Reason == "EndpointDown" {
			list[n].Remedies = []remedy.Remedy{remedy.Do("repair etcd first")}
		}
	}
}

// Roots returns the problems that follow from no other, worst first. Each is as bad as its worst consequence.
func (c *ClusterStatus) Roots() (roots []Problem) {
	listed := map[string]bool{}
	for _, p := range c.Problems {
		root := c.RootOf(p)
		if !listed[root.ID] {
			listed[root.ID] = true
			roots = append(roots, root)
		}
	}
	return roots
}

// Consequences returns the problems that follow from the one with the given ID.
func (c *ClusterStatus) Consequences(id string) []Problem {
	return xslices.Filter(c.Problems, func(p Problem) bool { return p.FollowsFrom == id })
}

// RootOf returns the problem from which p follows, or else p.
func (c *ClusterStatus) RootOf(p Problem) Problem {
	if root := xslices.Find(c.Problems, func(root Problem) bool { return root.ID == p.FollowsFrom }); root != nil {
		return *root
	}
	return p
}
