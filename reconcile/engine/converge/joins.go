package converge

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// joins tracks control planes that are joining etcd and repairs what Talos does not: Talos promotes
// a learner only in the boot that added it, and does not retry a failed etcd start. It plans one
// action at a time, and never two in the same boot of a machine.
func joins(d *steps.Decision) steps.Result {
	if !d.Etcd.Known || d.Etcd.Split != "" || !core.Bootstrapped(d.Next) {
		return steps.Result{}
	}
	watch(d.In, d.Next, d.Etcd)
	var action *core.Action
	says, free := map[string]core.Verdict{}, d.Queued(activity.Join) == diag.None
	// Every repair reports its machines, but only the first that is possible gets the call.
	mendable := func(name string) bool { return free && action == nil && d.Eligible(name) }
	for _, repair := range []func(*core.Input, *clusterstate.State, core.EtcdView, map[string]core.Verdict, func(string) bool) *core.Action{
		RepairMembers, repairByReset, repairStaleName, repairDeadService,
	} {
		action = cmp.Or(action, repair(d.In, d.Next, d.Etcd, says, mendable))
	}
	if action != nil && slices.Contains(core.EndsBoot, action.Kind) {
		if v := admit.Check(d, admit.Request{Step: admit.OwnReboot, Machine: action.Machine}); !v.Admitted() {
			says[action.Machine] = core.Verdictf("JoinStuck", "%s, but %s", action.Why, v.Message)
			action = nil
		}
	}
	d.Report(says)
	return steps.Result{Action: action}
}

// watch records when each unjoined member was first seen, and drops finished entries.
func watch(in *core.Input, next *clusterstate.State, etcd core.EtcdView) {
	for _, m := range etcd.Members {
		name := etcd.Machine[m.ID]
		if !stillJoins(m) || name == "" {
			continue
		}
		if _, known := next.Joins[core.HexID(m.ID)]; !known {
			if next.Joins == nil {
				next.Joins = map[string]*clusterstate.JoinState{}
			}
			next.Joins[core.HexID(m.ID)] = &clusterstate.JoinState{Machine: name, FirstSeen: in.Timestamp()}
		}
	}
	for key, join := range next.Joins {
		phase := joinPhaseOf(etcd, key, join)
		if joinEnded(in, etcd, join, phase) {
			delete(next.Joins, key)
		} else if phase == removalSeen {
			join.Step = clusterstate.JoinRemoved
		}
	}
	if len(next.Joins) == 0 {
		next.Joins = nil
	}
}

// patience returns the exponential backoff between repair actions, from a minute by default.
func patience(in *core.Input, join *clusterstate.JoinState) time.Duration {
	wait := 12 * in.Timing.Retry
	for range join.Acts - 1 {
		wait = min(2*wait, in.Timing.MendCap)
	}
	return wait
}

// tooSoon reports whether a repair is still backing off.
func tooSoon(in *core.Input, join *clusterstate.JoinState) bool {
	return join != nil && join.Acts > 0 && in.Elapsed(join.ActAt) < patience(in, join)
}

// RepairMembers removes a learner that was not promoted, and a member that never got a name.
func RepairMembers(in *core.Input, next *clusterstate.State, etcd core.EtcdView, says map[string]core.Verdict, mendable func(string) bool) *core.Action {
	var first *core.Action
	for _, key := range joinKeys(next) {
		join := next.Joins[key]
		if joinPhaseOf(etcd, key, join) != joining {
			continue
		}
		id, _ := core.MemberKey(key)
		member, _ := etcd.Find(id)
		kind, grace := "a learner", in.Timing.LearnerGrace
		switch seen, _ := in.Observed(join.Machine); {
		case member.Name == "" && member.Learner && seen.Etcd.Service == "Running":
			// A member gets its name once it has received the data, and Talos is still promoting it.
		case member.Name == "":
			kind, grace = "an unnamed etcd member", in.Timing.NamelessGrace
		}
		age := in.ElapsedAtLeast(join.FirstSeen)
		if age < grace {
			says[join.Machine] = core.Verdictf("Joining", "%s has been %s (%s) since %s; Ichor repairs it after %s",
				join.Machine, kind, key, join.FirstSeen.Format(time.RFC3339), grace)
			continue
		}
		says[join.Machine] = core.Verdictf("JoinStuck", "%s has been %s (%s) since %s, longer than %s; removing it from etcd so that it can rejoin",
			join.Machine, kind, key, join.FirstSeen.Format(time.RFC3339), grace)
		if first == nil && mendable(join.Machine) && !tooSoon(in, join) {
			first = removal(in, etcd, mendable, join.Machine, member, join.Acts+1, fmt.Sprintf("%s has been %s since %s", join.Machine, kind,
				join.FirstSeen.Format(time.RFC3339)))
		}
	}
	return first
}

// repairByReset wipes the machine of a removed member that still has the member's data.
func repairByReset(in *core.Input, next *clusterstate.State, etcd core.EtcdView, says map[string]core.Verdict, mendable func(string) bool) *core.Action {
	var first *core.Action
	for _, key := range joinKeys(next) {
		join := next.Joins[key]
		seen, ok := in.Observed(join.Machine)
		removed := join.Step == clusterstate.JoinRemoved || join.Step == clusterstate.JoinReset
		if !removed || !ok || seen.Etcd.Data != fact.Yes {
			continue
		}
		if _, still := etcd.Member[join.Machine]; still || next.Machines[join.Machine] == nil || next.Machines[join.Machine].MemberID != "" ||
			seen.Etcd.ServiceHealthy == fact.Yes {
			continue // The data may belong to a live member that was not matched to it.
		}
		if stuck := awaitRepair(in, join, seen); !stuck.None() {
			says[join.Machine] = stuck
			continue
		}
		says[join.Machine] = core.Verdictf("JoinStuck", "%s has the data of removed etcd member %s; wiping %s so that it can rejoin",
			join.Machine, key, seen.Installation.EtcdPartition())
		if first == nil && mendable(join.Machine) {
			first = WipeAction(join.Machine, seen, fmt.Sprintf("%s still has the data of removed etcd member %s", join.Machine, key))
			first.Member, _ = core.MemberKey(key)
			first.Lock = core.LockJoins
			first.Attempt = join.Acts
		}
	}
	return first
}

// WipeAction returns the call that deletes the data of a former member, so that its machine joins again.
func WipeAction(name string, seen core.Seen, why string) *core.Action {
	return &core.Action{Kind: core.ActReset, Owner: clusterstate.OwnerJoin, Machine: name, UUID: seen.UUID, Boot: seen.BootID, Facts: map[string]string{"data": "present"}, Why: diag.New(why)}
}

// repairStaleName removes a member that has an empty machine's address but another name. It is left
// from an earlier install and would block the machine from ever joining.
func repairStaleName(in *core.Input, next *clusterstate.State, etcd core.EtcdView, says map[string]core.Verdict, mendable func(string) bool) *core.Action {
	var first *core.Action
	for _, member := range etcd.Members {
		name := etcd.Machine[member.ID]
		seen, ok := in.Observed(name)
		renamed := member.Name != "" && seen.Hostname != "" && !strings.EqualFold(member.Name, seen.Hostname)
		if !ok || !renamed || seen.Etcd.Data != fact.No {
			continue
		}
		if other := claimed(in, next, name, member); other != "" {
			says[name] = core.Verdictf("JoinStuck", "member %s (%s) has the address of %s but belongs to %s, so it is not removed",
				core.HexID(member.ID), member.Name, name, other).With(remedy.Do("give each machine its own address"))
			continue
		}
		says[name] = core.Verdictf("JoinStuck", "member %s has the address of %s and its former name %s; removing it so that %s can join",
			core.HexID(member.ID), name, member.Name, name)
		if first == nil && mendable(name) && !tooSoon(in, next.Joins[core.HexID(member.ID)]) {
			first = removal(in, etcd, mendable, name, member, 1, fmt.Sprintf("member %s has the address of %s and its former name %s, and %s has no etcd data",
				core.HexID(member.ID), name, member.Name, name))
		}
	}
	return first
}

// claimed returns another machine that may own the member, by hostname or recorded ID, since
// machines may have swapped addresses. It ignores a machine that name has replaced.
func claimed(in *core.Input, next *clusterstate.State, name string, member talos.EtcdMember) string {
	for _, other := range core.ControlPlaneNames(in) {
		if other == name || tookPlace(in, name, other) {
			continue
		}
		memory := next.Machines[other]
		recorded := memory != nil && memory.MemberID == core.HexID(member.ID)
		if recorded || strings.EqualFold(in.Hostname(other), member.Name) {
			return other
		}
	}
	return ""
}

// repairDeadService reboots a control plane that has no data and whose etcd service has exited.
// Talos restarts the service only at boot.
func repairDeadService(in *core.Input, next *clusterstate.State, etcd core.EtcdView, says map[string]core.Verdict, mendable func(string) bool) *core.Action {
	var first *core.Action
	for _, name := range steps.WantedControlPlanes(in, nil) {
		seen, ok := in.Observed(name)
		if !ok || seen.Etcd.Data != fact.No || seen.Etcd.Service != "Failed" && seen.Etcd.Service != "Finished" {
			continue
		}
		if _, listed := etcd.Member[name]; listed {
			continue
		}
		join := cmp.Or(next.Joins[core.MachineKey(name)], &clusterstate.JoinState{})
		if stuck := awaitRepair(in, join, seen); !stuck.None() {
			says[name] = stuck
			continue
		}
		says[name] = core.Verdictf("JoinStuck", "the etcd service on %s is %s and has no data (%s); "+
			"rebooting the machine, because Talos restarts etcd only at boot", name, seen.Etcd.Service, cmp.Or(seen.Etcd.ServiceMessage, "no message"))
		if first == nil && mendable(name) {
			first = steps.RebootAction(name, seen, fmt.Sprintf("%s has no etcd data and its etcd service is %s", name, seen.Etcd.Service))
			first.Owner = clusterstate.OwnerJoin
			first.Lock, first.Attempt, first.Facts = core.LockJoins, join.Acts+1, map[string]string{"data": "absent", "service": seen.Etcd.Service}
		}
	}
	return first
}

// awaitRepair returns a verdict unless a repair's reset or reboot is due.
func awaitRepair(in *core.Input, join *clusterstate.JoinState, seen core.Seen) core.Verdict {
	at := join.ActAt.Format(time.RFC3339)
	switch repairPhaseOf(in, join, seen.BootID) {
	case repairRefused:
		return core.Verdictf("Mending", "%s refused a %s at %s; retrying after %s", join.Machine, join.Step, at, patience(in, join))
	case repairSent:
		return core.Verdictf("Mending", "%s has not rebooted since the %s request at %s", join.Machine, join.Step, at)
	case repairIgnored:
		return core.Verdictf("MendFailed", "%s has not rebooted since the %s request at %s, more than %s ago; the request is not repeated",
			join.Machine, join.Step, at, in.Timing.MendCap).With(remedy.Do("power-cycle the machine"))
	}
	return core.Verdict{}
}

// removal returns the action that removes a member for a repair, or nil.
func removal(in *core.Input, etcd core.EtcdView, mendable func(string) bool, name string, member talos.EtcdMember, attempt int, why string) *core.Action {
	action := steps.RemoveMemberAction(in, etcd, mendable, name, member, why)
	if action != nil {
		action.Owner = clusterstate.OwnerJoin
		action.Lock = core.LockJoins
		action.Attempt = attempt
	}
	return action
}

// joinKeys returns the keys of s.Joins, oldest first.
func joinKeys(s *clusterstate.State) []string {
	return slices.SortedFunc(maps.Keys(s.Joins), func(a, b string) int {
		return cmp.Or(s.Joins[a].FirstSeen.Compare(s.Joins[b].FirstSeen), cmp.Compare(a, b))
	})
}

// tookPlace reports whether name took over the name and address of other, which has left Git.
func tookPlace(in *core.Input, name, other string) bool {
	first, _, aside := strings.Cut(other, steps.AsideMark)
	return aside && first == name && in.Cluster.Machine(other) == nil && core.Host(in.Record(other).Address) == core.Host(in.Endpoint(name))
}
