package verdicts

import (
	"slices"
	"strings"

	"ichor.maesh.dev/internal/text/bytesize"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

const conditionEtcdNearQuota = "EtcdNearQuota"

// alarmReason is the status of a cluster and its members while etcd has an alarm.
func alarmReason(etcd core.EtcdView) string {
	if etcd.Corrupt() {
		return core.ReasonEtcdCorrupt
	}
	return core.ReasonEtcdNoSpace
}

// memberAlarm is the status of a member that is up while etcd has an alarm.
func memberAlarm(d *steps.Decision, name string) core.Verdict {
	switch {
	case slices.Contains(d.Etcd.CorruptMachines(), name):
		return core.Verdictf(core.ReasonEtcdCorrupt, "the etcd data of %s differs from the other members", name)
	case d.Etcd.ReadOnly() && d.Etcd.Joined[name]:
		return core.Verdict{Reason: alarmReason(d.Etcd), Message: diag.Newf("%s votes, but %s", name, d.Etcd.DescribeAlarms())}
	}
	return core.Verdict{}
}

// withAlarm names etcd's alarm and an endpoint that is down in the cluster's status, whatever else
// that reports.
func withAlarm(d *steps.Decision, v core.Verdict, notReady []string) core.Verdict {
	if v = alarmVerdict(d, v, notReady); v.Reason != reasonEndpointDown {
		v.Message = diag.Newf("%s%s", v.Message, endpointSuffix(d))
	}
	return v
}

// alarmVerdict makes etcd's alarm the reason, unless something has stopped the whole decision.
func alarmVerdict(d *steps.Decision, v core.Verdict, notReady []string) core.Verdict {
	if !d.Etcd.ReadOnly() || d.Etcd.Split != "" {
		return v
	}
	alarm := d.Etcd.DescribeAlarms() + " and refuses writes"
	if !d.Cluster.None() {
		return core.Verdict{Reason: v.Reason, Message: diag.Newf("%s; %s", v.Message, alarm)}
	}
	others := ""
	if notReady = slices.DeleteFunc(notReady, func(m string) bool { return strings.HasSuffix(m, "("+alarmReason(d.Etcd)+")") }); len(notReady) > 0 {
		others = "; also not Ready: " + strings.Join(notReady, ", ")
	}
	return core.Verdict{Reason: alarmReason(d.Etcd), Message: diag.Newf("%s; %s%s%s", alarm, stepAgainstAlarm(d), others, statusSuffix(d))}
}

// stepAgainstAlarm returns how far the repair of etcd has come, and what a person must do next.
func stepAgainstAlarm(d *steps.Decision) diag.Message {
	if op := repairingEtcd(d.Next); op != nil {
		return diag.Newf("operation %s is %s", op.Name, op.Phase)
	}
	return core.AlarmRemedy(d.In, d.Etcd, steps.RestoreRemedy(d), heldReboot(d))
}

// heldReboot returns why no member reboots for its new etcd settings until a person acts, or diag.None.
func heldReboot(d *steps.Decision) diag.Message {
	if op := core.SignedRebootOf(d.Next, d.Wanted); op != nil {
		return heldSignedReboot(d, op)
	}
	if d.Next.Lock != nil {
		return diag.None
	}
	// The rollout may start with a member that is below its quota.
	members := slices.Concat(core.OverQuotaMachines(d.In, d.Etcd), d.Wanted)
	for _, name := range members {
		if gate := steps.DelayingGate(d, name); gate != diag.None {
			return describeGateInAlarm(name, gate).With(rebootPastGates(name))
		}
	}
	for _, name := range members {
		status := d.Verdicts[name].Message
		if core.ChangesEtcd(d.In.Seen[name]) && d.Plan.Waits.NeedsPerson(name) && len(status.Remedies()) > 0 {
			return status
		}
	}
	return diag.None
}

// heldSignedReboot returns the exits of an operation that waits or has paused at a gate, or diag.None.
func heldSignedReboot(d *steps.Decision, op *clusterstate.OperationState) diag.Message {
	gate := steps.DelayingGate(d, op.Target)
	if gate == diag.None {
		return diag.None
	}
	held := describeGateInAlarm(op.Target, gate)
	if op.Phase == clusterstate.OperationPaused { // Its gates are not evaluated again.
		held = held.With(core.Resume(op).When("if the gate has opened"))
	}
	return held.With(core.Cancel(op).Then(rebootPastGates(op.Target)))
}

func describeGateInAlarm(machine string, gate diag.Message) diag.Message {
	return diag.Newf("the reboot of %s waits for a gate, and no Kubernetes object can change during the alarm (%s)", machine, gate)
}

func rebootPastGates(machine string) remedy.Remedy {
	return core.Reboot(machine).Flag("--skip-gates").Then(core.SeeStatus)
}

// quotaConditions returns the messages of EtcdNearQuota and EtcdOverQuota. They omit the size,
// because every change of a message is a write of the state.
func quotaConditions(seen core.Seen) (near diag.Message, over string) {
	size, quota := seen.Etcd.DBSize, core.EtcdQuota(seen)
	switch {
	case core.OverQuota(size, quota):
		over = "the etcd database has reached its quota of " + bytesize.Text(quota)
	case quota > 0 && size > quota/10*8:
		near = diag.Newf("the etcd database exceeds 80%% of its quota of %s", bytesize.Text(quota)).With(
			remedy.Run("ichor etcd defrag MACHINE --allow-leader").As("defragment it"),
			remedy.Edit("set spec.etcd.defragment"),
			core.RaiseQuota(seen, quota),
		)
	}
	return near, over
}

// repairingEtcd returns a running operation that is the remedy of an etcd alarm, or nil.
func repairingEtcd(s *clusterstate.State) *clusterstate.OperationState {
	return core.FindOperation(s, func(op *clusterstate.OperationState) bool {
		return op.Phase == clusterstate.OperationRunning && (op.Action == schema.ActionEtcdDefrag || op.Action == schema.ActionEtcdDisarm || op.Action == schema.ActionEtcdRejoin)
	})
}
