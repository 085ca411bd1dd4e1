package converge

import (
	"fmt"
	"slices"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// TrackRemovedMembers records that a machine's member was removed from an etcd that kept running.
// That is the evidence that its data is not the only copy: if etcd was replaced instead, the machine
// may hold all that is left of the old one. It must run before recorded member IDs are cleared.
func TrackRemovedMembers(d *steps.Decision) {
	if !d.Etcd.Known || d.Etcd.Split != "" {
		return
	}
	for _, name := range core.ControlPlaneNames(d.In) {
		memory := d.Next.Machines[name]
		if memory == nil {
			continue
		}
		switch removalPhaseOf(d, name) {
		case removalNoticed:
			id, _ := core.MemberKey(d.In.Record(name).MemberID)
			core.RaiseCondition(d.In, memory, core.ConditionMemberRemoved, fmt.Sprintf("its etcd member %s was removed", core.HexID(id)))
		case notRemoved, removalSettled, etcdReplaced:
			core.DropCondition(memory, core.ConditionMemberRemoved)
		}
	}
}

// removalPhase is what is known about the removal of a control plane's etcd member:
//
//	notRemoved -> removalNoticed -> removalRecorded -> removalSettled
type removalPhase int

const (
	// notRemoved is a member, or is not known to have been one.
	notRemoved removalPhase = iota
	// removalNoticed still has the ID of a member that etcd no longer lists.
	removalNoticed
	removalRecorded
	// removalSettled has lost its old data, or has left the cluster.
	removalSettled
	// etcdReplaced may hold the only copy of an earlier etcd.
	etcdReplaced
)

// removalPhaseOf requires a member list.
func removalPhaseOf(d *steps.Decision, name string) removalPhase {
	memory := d.Next.Machines[name]
	id, hadMember := core.MemberKey(d.In.Record(name).MemberID)
	recorded := core.MemberWasRemoved(memory)
	seen, _ := d.In.Observed(name)
	switch {
	case d.Etcd.Holds(name), !hadMember && !recorded:
		return notRemoved
	case memory.Removed, seen.Etcd.Data == talos.No, seen.Mode == talos.ModeMaintenance:
		return removalSettled
	case !sameEtcd(d):
		return etcdReplaced
	case hadMember && !d.Etcd.Has(id):
		return removalNoticed
	case recorded:
		return removalRecorded
	}
	return notRemoved
}

// sameEtcd reports whether a member that the state records is still listed. A bootstrap derives its
// member ID from the address, so a new etcd can repeat that one; it counts only if its machine has
// stayed healthy in one boot.
func sameEtcd(d *steps.Decision) bool {
	return slices.ContainsFunc(d.Etcd.Members, func(member talos.EtcdMember) bool {
		name := d.Etcd.Machine[member.ID]
		record := d.In.Record(name)
		if record.MemberID != core.HexID(member.ID) {
			return false
		}
		seen, _ := d.In.Observed(name)
		derived, _ := talos.RestoredMemberID(member.PeerURLs)
		return member.ID != derived || record.Unhealthy == nil && record.BootID == seen.BootID
	})
}

// RefuseRejoin returns why the etcd data of a machine must not be wiped so that it joins again, or
// "". A member is refused unless it is the only one that a CORRUPT alarm names, or its etcd keeps failing.
func RefuseRejoin(d *steps.Decision, name string) string {
	return refuseRejoin(d, name, memberKeepsFailing)
}

// refuseRejoin takes the test for a member that has failed.
func refuseRejoin(d *steps.Decision, name string, failed func(*steps.Decision, string) bool) string {
	seen, _ := d.In.Observed(name)
	unknown, mayHold := d.Etcd.MayHold(name)
	holds := d.Etcd.Holds(name)
	corrupt := d.Etcd.CorruptMachines()
	outvoted := slices.Equal(corrupt, []string{name}) && holds && d.Etcd.Voters() >= 3
	switch {
	case d.Etcd.Split != "":
		return d.Etcd.Split + "; inspect both, and restore one from a backup"
	case !d.Etcd.Known:
		return fmt.Sprintf("no control plane returns a member list, so the data on %s may be the only copy; wait for etcd, or restore it", name)
	case holds && !slices.Contains(corrupt, name) && !failed(d, name):
		return fmt.Sprintf("%s is an etcd member (%s), so its data is not wiped", name, core.HexID(d.Etcd.Member[name].ID))
	case d.Etcd.AllCorrupt() || len(corrupt) > 0 && !outvoted:
		return fmt.Sprintf("%s, so the data on %s may be needed; %s", d.Etcd.DescribeAlarms(), name, core.SeeStatus(d.In))
	case !holds && mayHold:
		return fmt.Sprintf("etcd has a member that matches no machine (%s) and may belong to %s; remove or repair it first", unknown, name)
	case d.Etcd.Unavailable(name) != "":
		return fmt.Sprintf("%s, and etcd accepts no new member until %s is healthy; repair it first", core.CountMembers(d.Etcd), d.Etcd.Unavailable(name))
	case seen.Etcd.Data == talos.No:
		return fmt.Sprintf("%s has no etcd data, so it joins by itself", name)
	case seen.Etcd.Data != talos.Yes:
		return fmt.Sprintf("cannot read whether %s has etcd data", name)
	case !holds && !core.MemberWasRemoved(d.Next.Machines[name]):
		return fmt.Sprintf("Ichor did not see %s leave the running etcd, so its data may be the only copy of another one; if you do not need it, "+
			"run 'talosctl -n %s reset --graceful=false --reboot --system-labels-to-wipe EPHEMERAL'", name, core.Host(d.In.Endpoint(name)))
	}
	return ""
}

// memberKeepsFailing reports whether a voter's etcd has exited on a machine that has failed for too long to be starting.
func memberKeepsFailing(d *steps.Decision, name string) bool {
	return memberCrashes(d, name) && core.NeedsRepair(d.In, d.Next, name)
}

func memberCrashes(d *steps.Decision, name string) bool {
	seen, _ := d.In.Observed(name)
	return spareVoter(d, name) && seen.Etcd.CrashLooping()
}

func spareVoter(d *steps.Decision, name string) bool {
	return d.Etcd.IsVoter(name) && d.Etcd.Voters() >= 3
}

// RejoinWaits returns why it is too early to tell whether a member needs to rejoin, or "". An etcd that
// crashes is running for a moment after each start.
func RejoinWaits(d *steps.Decision, name string) string {
	if !spareVoter(d, name) || d.Etcd.Joined[name] || d.Etcd.Corrupt() {
		return ""
	}
	if memberKeepsFailing(d, name) {
		return ""
	}
	return fmt.Sprintf("etcd on %s may still start, so its data is kept until it crashes after %s of failure; if it hangs, cancel this operation and reboot the machine",
		name, d.In.Timing.Patience)
}

// RejoinHint returns a message suffix for a member whose etcd does not start, and whose data can be replaced.
// Only the operation waits for the failure to last: without an agent, a status rests on one observation.
func RejoinHint(d *steps.Decision, name string) string {
	if d.In.Observes() || rejoining(d.Next, name) != nil {
		return ""
	}
	if !memberCrashes(d, name) || refuseRejoin(d, name, memberCrashes) != "" {
		return ""
	}
	return "; if the log shows damaged or outdated data, wipe its EPHEMERAL partition with " + core.EtcdCommand(d.In.Cluster.Name(), "rejoin", name)
}

// RemovedMember returns the status of a control plane that has etcd data but no member, unless
// Ichor is repairing it already.
func RemovedMember(d *steps.Decision, name string) core.Verdict {
	seen, _ := d.In.Observed(name)
	if !d.Etcd.Known || d.Etcd.Split != "" || d.Etcd.Holds(name) {
		return core.Verdict{}
	}
	if seen.Etcd.Data != talos.Yes || seen.Etcd.Members != nil {
		return core.Verdict{}
	}
	for _, join := range d.Next.Joins {
		if join.Machine == name && join.Step != "" {
			return core.Verdict{}
		}
	}
	message := fmt.Sprintf("%s is not an etcd member, and cannot join with the etcd data that it has", name)
	if core.MemberWasRemoved(d.Next.Machines[name]) {
		message = fmt.Sprintf("the etcd member of %s was removed, and it cannot join with its old data", name)
	}
	if voters, healthy, need := d.Etcd.Quorum(); healthy == need {
		message += fmt.Sprintf("; etcd has %d of %d voters and needs %d, so one more failure loses quorum", healthy, voters, need)
	}
	remedy := RefuseRejoin(d, name)
	if op := rejoining(d.Next, name); op != nil {
		remedy = fmt.Sprintf("operation %s is %s", op.Name, op.Phase)
	} else if remedy == "" {
		remedy = "to wipe its EPHEMERAL partition and let it join again, run " + core.EtcdCommand(d.In.Cluster.Name(), "rejoin", name)
	}
	return core.Verdict{Reason: "MemberRemoved", Message: message + "; " + remedy}
}

// reportRemovedMembers replaces the status of work that waits for such a machine in vain.
func reportRemovedMembers(d *steps.Decision) {
	for _, name := range d.Wanted {
		if v := RemovedMember(d, name); !v.None() && d.Eligible(name) && rejoining(d.Next, name) == nil {
			d.Verdicts[name] = v
		}
	}
}

// rejoining returns the unfinished operation that lets a machine rejoin etcd, or nil.
func rejoining(s *statefile.State, name string) *statefile.OperationState {
	return core.FindOperation(s, func(op *statefile.OperationState) bool {
		return op.Target == name && op.Action == schema.ActionEtcdRejoin && !op.Phase.Over()
	})
}
