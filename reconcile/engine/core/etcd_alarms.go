package core

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/bytesize"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/health"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// etcd's alarms. Either makes the whole cluster refuse writes, while its members still vote.
const (
	AlarmNoSpace = "NOSPACE"
	AlarmCorrupt = "CORRUPT"
)

// Machine conditions that decisions and plans read.
const (
	// ConditionEtcdOverQuota marks a member that would raise NOSPACE again at once.
	ConditionEtcdOverQuota = "EtcdOverQuota"
	// ConditionMemberRemoved marks a machine whose member was removed from the etcd that still runs.
	ConditionMemberRemoved = "EtcdMemberRemoved"
	// ConditionDefragmentFailed marks the member at which a scheduled defragmentation stopped.
	ConditionDefragmentFailed = "DefragmentFailed"
)

// The status of a cluster and its members during an alarm.
const (
	ReasonEtcdNoSpace = "EtcdNoSpace"
	ReasonEtcdCorrupt = "EtcdCorrupt"
)

const defaultQuota = 2 << 30

// AlarmKinds returns the sorted kinds of the alarms, such as "CORRUPT and NOSPACE", or "".
func AlarmKinds(alarms []talos.EtcdAlarm) string {
	kinds := xslices.Map(alarms, func(alarm talos.EtcdAlarm) string { return alarm.Kind })
	slices.Sort(kinds)
	return strings.Join(slices.Compact(kinds), " and ")
}

// ReadOnly reports whether an alarm makes etcd, and therefore Kubernetes, refuse writes.
func (v EtcdView) ReadOnly() bool { return len(v.Alarms) > 0 }

// Corrupt reports whether an alarm other than NOSPACE is active.
func (v EtcdView) Corrupt() bool { return v.ReadOnly() && AlarmKinds(v.Alarms) != AlarmNoSpace }

// DescribeAlarms returns a message such as "etcd has a NOSPACE alarm".
func (v EtcdView) DescribeAlarms() string { return "etcd has a " + AlarmKinds(v.Alarms) + " alarm" }

// CorruptMachines returns the machines of the current members that a CORRUPT alarm names.
func (v EtcdView) CorruptMachines() (names []string) {
	for _, m := range v.Members {
		if v.blames(m.ID) {
			names = append(names, cmp.Or(v.Machine[m.ID], "member "+HexID(m.ID)))
		}
	}
	return names
}

// AllCorrupt reports a CORRUPT alarm that names no member, because no majority agrees on the data.
func (v EtcdView) AllCorrupt() bool { return v.blames(0) }

// NeedsRestore reports a CORRUPT alarm that replacing one member cannot end.
func (v EtcdView) NeedsRestore() bool {
	corrupt := len(v.CorruptMachines())
	noGoodMajority := corrupt > 1 || corrupt == 1 && v.Voters() < 3
	return v.AllCorrupt() || noGoodMajority
}

func (v EtcdView) blames(id uint64) bool {
	return slices.Contains(v.Alarms, talos.EtcdAlarm{Member: id, Kind: AlarmCorrupt})
}

// EtcdQuota returns the limit on a member's database file in bytes, or 0 if there is none. Talos
// does not report it, so it comes from the config that the machine runs.
func EtcdQuota(seen Seen) int64 {
	if seen.Active == nil {
		return defaultQuota
	}
	var quota int64
	for _, text := range talosrelease.EtcdMember(seen.Active).ExtraArgs()["quota-backend-bytes"] {
		quota, _ = strconv.ParseInt(text, 0, 64)
	}
	return max(0, cmp.Or(quota, defaultQuota))
}

// OverQuota reports whether a database of the given size leaves no room for writes. etcd refuses
// the write that would reach the quota, so a full file is slightly smaller than that.
func OverQuota(size, quota int64) bool {
	const largestWrite = 2 << 20
	return quota > 0 && size > quota-min(largestWrite, quota/10)
}

// OverQuotaMachines returns the members that are over their quota, with the leader last.
func OverQuotaMachines(in *Input, v EtcdView) (names []string) {
	var leader []string
	for _, name := range ControlPlaneNames(in) {
		switch seen, _ := in.Observed(name); {
		case !v.Holds(name) || !OverQuota(seen.Etcd.DBSize, EtcdQuota(seen)):
		case seen.Leads():
			leader = append(leader, name)
		default:
			names = append(names, name)
		}
	}
	return append(names, leader...)
}

// ChangesEtcd reports whether Git has other etcd settings than the machine runs with.
func ChangesEtcd(seen Seen) bool {
	return seen.Config.RestartsEtcd || seen.Config.NeedsReboot && slices.Contains(strings.Split(seen.Config.Why, ", "), "cluster.etcd")
}

// AlarmRemedy returns the next step against etcd's alarms. It prints a command only when the agent
// would accept it, and no size that changes from pass to pass. restore is the last resort.
// heldReboot is what keeps a member from rebooting with a larger quota until a person acts, or diag.None.
func AlarmRemedy(in *Input, v EtcdView, restore remedy.Remedy, heldReboot diag.Message) diag.Message {
	corrupt, over := v.CorruptMachines(), OverQuotaMachines(in, v)
	switch {
	case len(corrupt) == 1 && !v.NeedsRestore() && in.Cluster.Machine(corrupt[0]) != nil:
		if other := v.Unavailable(corrupt[0]); other != "" {
			return diag.Newf("the data of %s differs from the other members", corrupt[0]).With(remedy.Do("repair %s first", other))
		}
		return diag.Newf("the data of %s differs from the other members", corrupt[0]).
			With(remedy.Run("ichor etcd rejoin %s", corrupt[0]).As("replace it").Then(SeeStatus))
	case len(corrupt) > 0 || v.AllCorrupt():
		return diag.New("no majority of the members is known to have good data").With(restore)
	case len(over) > 0:
		return quotaRemedy(in, v, over, heldReboot)
	case v.Corrupt():
		return diag.New("the corrupt member is gone").With(remedy.Run("ichor etcd disarm %s --allow-corrupt", v.Source))
	}
	return diag.New("every member is below its quota").With(remedy.Run("ichor etcd disarm %s", v.Source))
}

func quotaRemedy(in *Input, v EtcdView, over []string, heldReboot diag.Message) diag.Message {
	var quota, size int64
	var member Seen
	reclaimable, pending := true, true
	for _, name := range over {
		seen, _ := in.Observed(name)
		quota, size = EtcdQuota(seen), max(size, seen.Etcd.DBSize)
		reclaimable = reclaimable && seen.Etcd.DBSizeInUse <= quota/10*9
		pending = pending && ChangesEtcd(seen)
		member = seen
	}
	fact := fmt.Sprintf("the database has reached its quota of %s on %s", bytesize.Text(quota), strings.Join(slices.Sorted(slices.Values(over)), ", "))
	for _, name := range over {
		if why := whyLeftAlone(in, name); why != diag.None {
			return diag.Newf("%s; %s", fact, why)
		}
	}
	defragment := remedy.Run("ichor etcd defrag %s", over[0]).As("defragment each, starting").Then(SeeStatus)
	defragmentHelps := reclaimable && !v.Corrupt()
	switch other := v.Unavailable(""); {
	case other != "" && AnyRollout(in.State) == nil && in.State.Lock == nil:
		return diag.New(fact).With(remedy.Do("repair %s first", other).Then(SeeStatus))
	case pending && other == "" && v.Voters() == 2:
		return diag.Newf("%s; neither of two members can restart with the larger quota without losing quorum", fact).
			With(remedy.Edit("approve a third control plane, and raise spec.controlPlane.count if it is 1"))
	case pending && other == "" && heldReboot != diag.None:
		first := diag.New(fact)
		if defragmentHelps && SignedRebootOf(in.State, ControlPlaneNames(in)) == nil {
			first = first.With(defragment)
		}
		return diag.Newf("%s; %s", first, heldReboot)
	case pending || other != "":
		return diag.New(fact).With(SeeStatus.When("once the members have restarted with a larger quota"))
	case defragmentHelps:
		return diag.New(fact).With(defragment, RaiseQuota(member, max(quota, size)).Then(SeeStatus))
	}
	return diag.Newf("%s, and defragmenting would free too little", fact).With(RaiseQuota(member, max(quota, size)).Then(SeeStatus))
}

// whyLeftAlone returns why Ichor would not repair a member, or diag.None.
func whyLeftAlone(in *Input, name string) diag.Message {
	m := in.Cluster.Machine(name)
	if m != nil && !m.Spec.Approved {
		return diag.New("Ichor changes only approved machines").
			With(remedy.Edit("approve %s until etcd is repaired (set spec.approved: true in %s)", name, m.Source.File))
	}
	if in.Record(name).Standing == clusterstate.StandingOverCap {
		return diag.Newf("%s is held", name).With(remedy.Edit("raise spec.controlPlane.count until etcd is repaired"))
	}
	if m == nil {
		return diag.None
	}
	if _, paused := Paused(m.Metadata); paused {
		return diag.Newf("%s is paused", name).With(Unpause.Then(SeeStatus))
	}
	return diag.None
}

// SignedRebootOf returns an unfinished operation that reboots one of the machines, or nil.
func SignedRebootOf(s *clusterstate.State, machines []string) *clusterstate.OperationState {
	return FindOperation(s, func(op *clusterstate.OperationState) bool {
		return op.Action == schema.ActionReboot && !op.Phase.Over() && slices.Contains(machines, op.Target)
	})
}

// ExplainsFailure reports whether a machine fails only in ways that last as long as etcd's alarm.
func (v EtcdView) ExplainsFailure(seen Seen) bool {
	return v.ReadOnly() && !RunsReady(seen) && len(withoutKubernetes(seen, Problems(seen))) == 0
}

// withoutKubernetes drops the problems that a read-only etcd causes: Nodes are not updated, and the
// control plane components may not start. The repair of etcd cannot wait for them.
func withoutKubernetes(seen Seen, problems health.Problems) health.Problems {
	return slices.DeleteFunc(problems, func(p health.Problem) bool {
		return p.Component == health.Node || p.Component == "staticPods" || strings.HasPrefix(p.Component, "kube-") ||
			slices.ContainsFunc(seen.StaticPods, func(pod talos.StaticPod) bool { return pod.Name == p.Component })
	})
}
