package verdicts

import (
	"cmp"
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/upgrade"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos"
)

// A Ready condition has room for one reason. The conditions in this file record every observed
// fault beside it, so that a pause, a rollout or another fault hides none of them.

// Faults of the whole cluster, which are recorded on its control planes.
const (
	conditionEtcdSplit    = "EtcdSplit"
	conditionEtcdNoSpace  = "EtcdNoSpace"
	conditionEtcdCorrupt  = "EtcdCorrupt"
	conditionEndpointDown = "EndpointDown"
)

// recordDownMachines keeps the condition Down from a machine's first unplanned failure until it has
// been healthy for its quiet period.
func recordDownMachines(d *steps.Decision, planned core.Downtime) {
	// Work that ended in this decision may have caused what was observed before it.
	ending := core.PlannedDowntime(d.In.State, d.In.Now, d.Cluster.Reason == "Paused")
	for name, memory := range d.Next.Machines {
		m, before := d.In.Cluster.Machine(name), d.In.Record(name)
		if m == nil || !m.Spec.Approved || memory.Removed {
			endDown(memory)
			continue
		}
		seen, responds := d.In.Observed(name)
		failing := status.Failing(d.Next, name) || !responds
		newBoot := before.BootID != "" && before.BootID != memory.BootID
		rebooted := newBoot && before.Unhealthy == nil && !ending.Explains(name)
		wasHealthy := before.Managed && before.Unhealthy == nil
		failsAgain := ending.Returned(name) && !core.RunsReady(seen)
		switch down := !memory.DownSince.IsZero(); {
		case down && failing:
			recordDown(d, memory, downVerdict(d, m, seen, responds))
		case down && (memory.Unhealthy == nil || seen.Mode == talos.ModeMaintenance):
			endDown(memory)
		case down:
			recordDown(d, memory, core.Verdictf("Stabilizing", "%s is recovering: %s", name, core.Unhealthy(d.In, d.Next, name)))
		case failing && upgradeCrashLoops(d, name, seen):
			recordDown(d, memory, downVerdict(d, m, seen, responds))
		case failing && newBoot && ending.OnlyRestarts(name):
			recordDown(d, memory, downVerdict(d, m, seen, responds))
		case planned.ExplainsFailure(name, seen) && !failsAgain, status.Starting(d.Next, name, d.In.Now) && !wasHealthy:
		case failing:
			recordDown(d, memory, downVerdict(d, m, seen, responds))
		case rebooted && memory.Unhealthy != nil: // A single observation has no quiet period to wait for.
			recordDown(d, memory, core.Verdictf("Stabilizing", "%s has rebooted, and Ichor did not request that", name))
		}
	}
}

func recordDown(d *steps.Decision, memory *clusterstate.MachineState, v core.Verdict) {
	memory.DownSince = cmp.Or(memory.DownSince, d.In.Timestamp())
	raise(d, memory, core.ConditionDown, v)
}

func endDown(memory *clusterstate.MachineState) {
	memory.DownSince = time.Time{}
	memory.Conditions.Drop(core.ConditionDown)
}

// downVerdict says why a machine is down, also if its Ready condition reports something else.
func downVerdict(d *steps.Decision, m *schema.TalosMachine, seen core.Seen, responds bool) core.Verdict {
	name := m.Metadata.Name
	var v core.Verdict
	switch ready := readout.Of(d.Next.Machines[name].Ready); {
	case reason.Status.Of(ready.Reason).Is(reason.Down):
		return core.Verdict{Reason: ready.Reason, Message: ready.Message}
	case !responds:
		v = d.Unobserved(m)
	case seen.Mode == talos.ModeMaintenance:
		v = core.Verdictf("NotRunning", "%s is in maintenance mode", name)
		if core.LostOnlyConfig(d.Next, name, seen) && converge.NeedsNewApproval(d, name) {
			v = v.With(remedy.Do("check its console").Then(steps.Approve(name)))
		}
	default:
		v = core.Verdictf("NotReady", "%s is not ready: %s", name, core.Unhealthy(d.In, d.Next, name))
		if b := d.Next.FlightOf(name).Rollback; b != nil && b.Superseded { // No failed commit shows that rollback.
			v = v.With(rollbackRemedies(d, name)...)
		}
		v = v.With(core.RegisterAgain(d.In, name), configRemedy(d, name, ready.Reason), core.Inspect(d.In, name))
		// The config in Git may be the repair, and a failed machine gets its image only by a signed upgrade.
		if ready.Reason == "ChangePending" && upgrade.NeedsImageFirst(d, name) {
			v.Message = diag.Newf("%s; %s", v.Message, ready.Message)
		}
	}
	return v
}

func raise(d *steps.Decision, memory *clusterstate.MachineState, condition string, v core.Verdict) {
	memory.Conditions.Continue(v.Condition(condition, d.In.Timestamp()))
}

// recordClusterFaults updates the faults of etcd and the endpoint. One that cannot be observed stays.
func recordClusterFaults(d *steps.Decision, planned core.Downtime, quorum core.Verdict) {
	set := func(condition string, v core.Verdict) {
		for name, memory := range d.Next.Machines {
			if m := d.In.Cluster.Machine(name); !v.None() && m != nil && core.IsControlPlane(m) && m.Spec.Approved && !memory.Removed {
				raise(d, memory, condition, v)
			} else {
				memory.Conditions.Drop(condition)
			}
		}
	}
	when := func(condition string, holds bool, message func(*steps.Decision) diag.Message) {
		var v core.Verdict
		if holds {
			v.Reason, v.Message = condition, message(d)
		}
		set(condition, v)
	}
	set(core.ConditionNoQuorum, quorum)
	if d.Etcd.Known || steps.AllSeenEmpty(d) {
		when(conditionEtcdSplit, d.Etcd.Split != "", describeSplit)
		when(conditionEtcdCorrupt, d.Etcd.Corrupt(), describeAlarm)
		when(conditionEtcdNoSpace, d.Etcd.ReadOnly() && !d.Etcd.Corrupt(), describeAlarm)
	}
	if d.Etcd.Known {
		when(core.ConditionMembersMissing, missingMembers(d) != diag.None, missingMembers)
	}
	had := recordedFault(d.Next, conditionEndpointDown)
	switch outside := d.In.Outside(); {
	case outside == nil:
	case outside.EndpointProblem == "", had != nil && had.Subject != diag.New(core.EndpointName(d.In.Cluster)):
		set(conditionEndpointDown, core.Verdict{})
	case !outside.EndpointAnswered: // The fault would outlast a restart, although the agent may only lack a route.
	case outside.EndpointDown && !planned.ControlPlane():
		when(conditionEndpointDown, true, describeEndpoint)
		for _, memory := range d.Next.Machines {
			if c := readout.Find(memory, conditionEndpointDown); c != nil {
				c.Subject = diag.New(core.EndpointName(d.In.Cluster))
				memory.Conditions.Set(*c)
			}
		}
	}
}

// recordedFault returns the condition of a fault of the cluster, or nil.
func recordedFault(s *clusterstate.State, condition string) *clusterstate.Condition {
	for _, memory := range s.Machines {
		if c := readout.Find(memory, condition); c != nil {
			return c
		}
	}
	return nil
}

func describeSplit(d *steps.Decision) diag.Message {
	if !d.Etcd.SplitUndecided() {
		return diag.New(d.Etcd.Split).With(converge.StaleSideRemedies(d)...)
	}
	return diag.Newf("%s; no changes are made", d.Etcd.Split).With(remedy.Do("inspect both, and restore one from a backup"))
}

func describeAlarm(d *steps.Decision) diag.Message {
	alarm := d.Etcd.DescribeAlarms() + " and refuses writes"
	if !d.Cluster.None() || repairingEtcd(d.Next) != nil {
		return diag.Newf("%s%s", alarm, endpointSuffix(d)) // No further repair can start.
	}
	return diag.Newf("%s; %s%s", alarm, stepAgainstAlarm(d), endpointSuffix(d))
}
