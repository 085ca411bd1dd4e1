package converge

import (
	"fmt"
	"slices"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/upgrade"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/exclusion"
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
			memory.MemberRemoved = true
			core.RaiseCondition(d.In, memory, core.ConditionMemberRemoved, diag.Newf("its etcd member %s was removed", core.HexID(id)))
		case notRemoved, removalSettled, etcdReplaced:
			memory.MemberRemoved = false
			memory.Conditions.Drop(core.ConditionMemberRemoved)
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
	recorded := memory.MemberRemoved
	seen, _ := d.In.Observed(name)
	switch {
	case d.Etcd.Holds(name), !hadMember && !recorded:
		return notRemoved
	case memory.Removed, seen.Etcd.Data == fact.No, seen.Mode == talos.ModeMaintenance:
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
func RefuseRejoin(d *steps.Decision, name string) diag.Message {
	return refuseRejoin(d, name, memberKeepsFailing)
}

// refuseRejoin takes the test for a member that has failed.
func refuseRejoin(d *steps.Decision, name string, failed func(*steps.Decision, string) bool) diag.Message {
	seen, _ := d.In.Observed(name)
	unknown, mayHold := d.Etcd.MayHold(name)
	holds := d.Etcd.Holds(name)
	corrupt := d.Etcd.CorruptMachines()
	outvoted := slices.Equal(corrupt, []string{name}) && holds && d.Etcd.Voters() >= 3
	surplus := core.StaleSurplus(d.In, d.Etcd, name)
	switch {
	case d.Etcd.Split != "" && !d.Etcd.RunsStale(name):
		return diag.New(d.Etcd.Split).With(core.SeeStatus)
	case len(surplus) > 0:
		return diag.Newf("the stale etcd would keep its quorum, and %s could join it again", name).
			With(remedy.Do("power off %s", plural.List(surplus, 7)))
	case !d.Etcd.Known:
		return diag.Newf("no control plane returns a member list, so the data on %s may be the only copy", name).
			With(remedy.Do("wait for etcd, or restore it"))
	case holds && !slices.Contains(corrupt, name) && !failed(d, name):
		return diag.Newf("%s is an etcd member (%s), so its data is not wiped", name, core.HexID(d.Etcd.Member[name].ID))
	case d.Etcd.AllCorrupt() || len(corrupt) > 0 && !outvoted:
		return diag.Newf("%s, so the data on %s may be needed", d.Etcd.DescribeAlarms(), name).With(core.SeeStatus)
	case !holds && mayHold:
		return diag.Newf("etcd has a member that matches no machine (%s) and may belong to %s", unknown, name).
			With(remedy.Do("remove or repair it first"))
	case d.Etcd.Unavailable(name) != "":
		return diag.Newf("%s, and etcd accepts no new member until %s is healthy", core.CountMembers(d.Etcd), d.Etcd.Unavailable(name)).
			With(remedy.Do("repair it first"))
	case seen.Etcd.Data == fact.No:
		return diag.Newf("%s has no etcd data, so it joins by itself", name)
	case seen.Etcd.Data != fact.Yes:
		return diag.Newf("cannot read whether %s has etcd data", name)
	case !holds && !core.HasStaleData(d.Next.Machines[name]):
		return diag.Newf("Ichor did not see %s leave the running etcd, so its data may be the only copy of another one", name).
			With(core.EraseEtcdData(core.Host(d.In.Endpoint(name)), seen).When("if you do not need it"))
	case !holds:
		return upgrade.MissedDowngrade(d, name, seen)
	}
	return diag.None
}

// memberKeepsFailing reports whether a voter's etcd crashes or hangs on a machine that has failed for too long to be starting.
func memberKeepsFailing(d *steps.Decision, name string) bool {
	return memberCrashes(d, name) && core.NeedsRepair(d.In, d.Next, name) || memberHangs(d, name)
}

// memberHangs reports whether a voter's etcd still runs without working after a rejoin has waited for
// it. The machine's failure alone is not enough: it may be the kubelet's, and etcd may have just started.
func memberHangs(d *steps.Decision, name string) bool {
	seen, _ := d.In.Observed(name)
	if !spareVoter(d, name) || d.Etcd.Joined[name] || seen.Etcd.Service != "Running" || seen.Etcd.ServiceHealthy != fact.No {
		return false
	}
	op, limit := rejoining(d.Next, name), d.In.Timing.ComeBack
	if op == nil || op.AcceptedAt.IsZero() {
		return false
	}
	// The service's time is by the machine's clock, so the operation's age is required as well.
	service, _ := talos.ServiceNamed(seen.Services, "etcd")
	now := d.In.State.Time(d.In.Now)
	return now.Sub(op.AcceptedAt) >= limit && now.Sub(service.Changed) >= limit
}

func memberCrashes(d *steps.Decision, name string) bool {
	seen, _ := d.In.Observed(name)
	return spareVoter(d, name) && seen.Etcd.CrashLooping()
}

func spareVoter(d *steps.Decision, name string) bool {
	return d.Etcd.IsVoter(name) && d.Etcd.Voters() >= 3
}

// RejoinWaits returns why it is too early to tell whether a member needs to rejoin, or diag.None. An etcd that
// crashes is running for a moment after each start.
func RejoinWaits(d *steps.Decision, name string) diag.Message {
	if !spareVoter(d, name) || d.Etcd.Joined[name] || d.Etcd.Corrupt() {
		return diag.None
	}
	if memberKeepsFailing(d, name) {
		return diag.None
	}
	return diag.Newf("etcd on %s may still start, so its data is kept until it crashes after %s of failure, or has run unhealthy for %s",
		name, d.In.Timing.Patience, d.In.Timing.ComeBack).
		With(remedy.Cancel.Then(remedy.Run("ichor node reboot %s", name)).When("to try a reboot instead"))
}

// RejoinRemedy returns the remedy for a member whose etcd does not start, and whose data can be replaced.
// Only the operation waits for the failure to last: without an agent, a status rests on one observation.
func RejoinRemedy(d *steps.Decision, name string) remedy.Remedy {
	if d.In.Observes() || rejoining(d.Next, name) != nil {
		return remedy.Remedy{}
	}
	if !memberCrashes(d, name) || refuseRejoin(d, name, memberCrashes) != diag.None {
		return remedy.Remedy{}
	}
	return remedy.Run("ichor etcd rejoin %s", name).As("wipe its %s partition", d.In.Seen[name].Installation.EtcdPartition()).
		When("if the log shows damaged or outdated data")
}

// RemovedMember returns the status of a control plane that has etcd data but no member, unless
// Ichor is repairing it already.
func RemovedMember(d *steps.Decision, name string) core.Verdict {
	seen, _ := d.In.Observed(name)
	outside := d.Etcd.Known && d.Etcd.Split == "" && !d.Etcd.Holds(name)
	hasUnservedData := seen.Etcd.Data == fact.Yes && seen.Etcd.Members == nil
	stranded := outside && hasUnservedData && !mayHaveJustJoined(d, name, seen)
	if !stranded && !d.Etcd.RunsStale(name) {
		return core.Verdict{}
	}
	for _, join := range d.Next.Joins {
		if join.Machine == name && join.Step != "" {
			return core.Verdict{}
		}
	}
	removal := core.FindOperation(d.Next, func(op *clusterstate.OperationState) bool {
		return op.Action == schema.ActionRemove && op.Target == name && op.Phase == clusterstate.OperationRunning
	})
	if removal != nil {
		return core.Verdictf("Removing", "%s has left etcd for operation %s", name, removal.Name)
	}
	message := fmt.Sprintf("%s is not an etcd member, and cannot join with the etcd data that it has", name)
	if d.Next.Machines[name].MemberRemoved {
		message = fmt.Sprintf("the etcd member of %s was removed, and it cannot join with its old data", name)
	}
	if exclusion.Recorded(d.Next.Machines[name]) {
		message = fmt.Sprintf("a restore excluded %s, and it is running again with its stale etcd data", name)
	}
	if voters, healthy, need := d.Etcd.Quorum(); healthy == need {
		message += fmt.Sprintf("; etcd has %d of %d voters and needs %d, so one more failure loses quorum", healthy, voters, need)
	}
	if op := rejoining(d.Next, name); op != nil {
		return core.Verdictf("MemberRemoved", "%s; operation %s is %s", message, op.Name, op.Phase)
	}
	if refusal := RefuseRejoin(d, name); refusal != diag.None {
		return core.Verdictf("MemberRemoved", "%s; %s", message, refusal)
	}
	return core.Verdictf("MemberRemoved", "%s", message).
		With(remedy.Run("ichor etcd rejoin %s", name).When("to wipe its %s partition and let it join again", seen.Installation.EtcdPartition()))
}

// mayHaveJustJoined reports whether a machine may have joined after the member list was read. The etcd of
// a removed member keeps starting too, so this excludes a machine that is known to be stale or down.
func mayHaveJustJoined(d *steps.Decision, name string, seen core.Seen) bool {
	if core.HasStaleData(d.Next.Machines[name]) || !d.In.Record(name).DownSince.IsZero() {
		return false
	}
	service, _ := talos.ServiceNamed(seen.Services, "etcd")
	return service.State == "Running" && d.In.Now.Sub(service.Changed).Abs() < d.In.Timing.Quiet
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
func rejoining(s *clusterstate.State, name string) *clusterstate.OperationState {
	return core.FindOperation(s, func(op *clusterstate.OperationState) bool {
		return op.Target == name && op.Action == schema.ActionEtcdRejoin && !op.Phase.Over()
	})
}
