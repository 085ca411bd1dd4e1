package decide

import (
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/plural"
	"ichor.maesh.dev/internal/reason"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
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
			core.DropCondition(memory, core.ConditionDown)
			continue
		}
		seen, responds := d.In.Observed(name)
		failing := core.Failing(d.Next, name) || !responds
		rebooted := before.BootID != "" && before.BootID != memory.BootID && before.Unhealthy == nil && !ending.Explains(name)
		wasHealthy := before.Managed && before.Unhealthy == nil
		failsAgain := ending.Returned(name) && !core.RunsReady(seen)
		switch down := core.FindCondition(memory, core.ConditionDown); {
		case down != nil && failing:
			v := downVerdict(d, m, seen, responds)
			down.Reason, down.Message = v.Reason, v.Message
		case down != nil && (memory.Unhealthy == nil || seen.Mode == talos.ModeMaintenance):
			core.DropCondition(memory, core.ConditionDown)
		case down != nil:
			down.Reason, down.Message = "Stabilizing", name+" is recovering: "+core.Unhealthy(d.In, d.Next, name)
		case failing && upgradeCrashLoops(d, name, seen):
			raise(d, memory, core.ConditionDown, downVerdict(d, m, seen, responds))
		case planned.ExplainsFailure(name, seen) && !failsAgain, planned.Starting(name) && !wasHealthy:
		case failing:
			raise(d, memory, core.ConditionDown, downVerdict(d, m, seen, responds))
		case rebooted && memory.Unhealthy != nil: // A single observation has no quiet period to wait for.
			raise(d, memory, core.ConditionDown, core.Verdictf("Stabilizing", "%s has rebooted, and Ichor did not request that", name))
		}
	}
}

// downVerdict says why a machine is down, also if its Ready condition reports something else.
func downVerdict(d *steps.Decision, m *schema.TalosMachine, seen core.Seen, responds bool) core.Verdict {
	name := m.Metadata.Name
	var v core.Verdict
	switch ready := d.Next.Machines[name].Ready; {
	case reason.Status.Of(ready.Reason).Is(reason.Down):
		return core.Verdict{Reason: ready.Reason, Message: ready.Message}
	case !responds:
		v = d.Unobserved(m)
	case seen.Mode == talos.ModeMaintenance:
		v = core.Verdictf("NotRunning", "%s is in maintenance mode", name)
	default:
		v = core.Verdictf("NotReady", "%s is not ready: %s; %s", name, core.Unhealthy(d.In, d.Next, name), core.InspectHint(d.In, name))
	}
	v.Message = Stable(v.Message)
	return v
}

func raise(d *steps.Decision, memory *statefile.MachineState, condition string, v core.Verdict) {
	c := statefile.Condition{Type: condition, Status: true, Reason: v.Reason, Message: v.Message, Since: d.In.Timestamp()}
	if had := core.FindCondition(memory, condition); had != nil {
		c.Since = had.Since
		*had = c
		return
	}
	memory.Conditions = append(memory.Conditions, c)
}

// recordClusterFaults updates the faults of etcd and the endpoint. One that cannot be observed stays.
func recordClusterFaults(d *steps.Decision, planned core.Downtime, quorum core.Verdict) {
	set := func(condition string, v core.Verdict) {
		for name, memory := range d.Next.Machines {
			if m := d.In.Cluster.Machine(name); !v.None() && m != nil && core.IsControlPlane(m) && m.Spec.Approved && !memory.Removed {
				raise(d, memory, condition, v)
			} else {
				core.DropCondition(memory, condition)
			}
		}
	}
	when := func(condition string, holds bool, message func(*steps.Decision) string) {
		var v core.Verdict
		if holds {
			v.Reason, v.Message = condition, Stable(message(d))
		}
		set(condition, v)
	}
	set(core.ConditionNoQuorum, quorum)
	if d.Etcd.Known {
		when(conditionEtcdSplit, d.Etcd.Split != "", describeSplit)
		when(conditionEtcdCorrupt, d.Etcd.Corrupt(), describeAlarm)
		when(conditionEtcdNoSpace, d.Etcd.ReadOnly() && !d.Etcd.Corrupt(), describeAlarm)
	}
	had := recordedFault(d.Next, conditionEndpointDown)
	switch outside := d.In.Outside(); {
	case outside == nil:
	case outside.EndpointProblem == "", had != nil && !strings.Contains(had.Message, d.In.Cluster.Object.Spec.Endpoint):
		set(conditionEndpointDown, core.Verdict{})
	case !outside.EndpointAnswered: // The fault would outlast a restart, although the agent may only lack a route.
	case outside.EndpointDown && !planned.ControlPlane():
		when(conditionEndpointDown, true, describeEndpoint)
	}
}

// recordedFault returns the condition of a fault of the cluster, or nil.
func recordedFault(s *statefile.State, condition string) *statefile.Condition {
	for _, memory := range s.Machines {
		if c := core.FindCondition(memory, condition); c != nil {
			return c
		}
	}
	return nil
}

func describeSplit(d *steps.Decision) string {
	return d.Etcd.Split + "; no changes are made; inspect both, and restore one from a backup"
}

func describeAlarm(d *steps.Decision) string {
	alarm := d.Etcd.DescribeAlarms() + " and refuses writes"
	if !d.Cluster.None() || repairingEtcd(d.Next) != nil {
		return alarm + endpointSuffix(d) // No further repair can start.
	}
	return alarm + "; " + core.AlarmRemedy(d.In, d.Etcd) + endpointSuffix(d)
}

// quorumFault reports that no member list was read and a majority of the members is unreachable or
// failing. Its reason is Unreachable if no member responds, because the agent may only be cut off.
func quorumFault(d *steps.Decision, planned core.Downtime) core.Verdict {
	had := recordedFault(d.Next, core.ConditionNoQuorum) != nil
	if d.Etcd.Known || !core.Bootstrapped(d.Next) || planned.Etcd() && !had {
		return core.Verdict{}
	}
	var members, silent, failing []string
	for _, name := range core.ControlPlaneNames(d.In) {
		// A cluster that was found without quorum has no recorded members.
		memory := d.In.Record(name)
		presumed := d.Next.Bootstrap.Adopted && memory.ConfigSentTo == "" && memory.Unhealthy != nil
		if !memory.Removed && (memory.MemberID != "" || presumed) {
			members = append(members, name)
		}
	}
	for _, name := range members {
		if seen, responds := d.In.Observed(name); !responds {
			silent = append(silent, name)
		} else if seen.Mode == talos.ModeMaintenance || core.EtcdFails(seen) {
			failing = append(failing, name)
		}
	}
	need := len(members)/2 + 1
	if len(members) == 0 || len(members)-len(silent)-len(failing) >= need && !had {
		return core.Verdict{}
	}
	if len(silent) == len(members) {
		return core.Verdictf("Unreachable", "no control plane responds (%s), so etcd has lost quorum unless the agent is cut off; "+
			"check their power and the agent's network; if they are lost, replace them and run 'ichor restore --recover-cluster --cluster %s'",
			plural.List(silent, 7), d.In.Cluster.Name())
	}
	v := core.Verdictf("EtcdUnhealthy", "etcd has lost quorum, which needs %d of its %s", need, plural.Count(len(members), "member"))
	if len(silent) > 0 {
		v.Message += "; unreachable: " + plural.List(silent, 7)
	}
	if len(failing) > 0 {
		v.Message += "; etcd fails on " + plural.List(failing, 7)
	}
	if booting := slices.DeleteFunc(members, func(name string) bool { return !core.Booting(d.In, d.Next, name) }); len(booting) > 0 && core.Restoring(d.Next) == nil {
		v.Message += "; wait for the boot of " + plural.List(booting, 7)
	} else {
		v.Message += "; " + quorumRemedy(d, silent)
	}
	return v
}

// quorumRemedy names the repair that loses nothing, and then the restore that can run.
func quorumRemedy(d *steps.Decision, silent []string) string {
	if op := core.Restoring(d.Next); op != nil {
		return fmt.Sprintf("operation %s is restoring it", op.Name)
	}
	repair := "bring them back"
	if len(silent) == 0 {
		repair = "if their addresses have changed, give them the old ones again, because the members know each other by address"
	}
	hasSnapshot := false
	for _, b := range d.Next.Backups {
		hasSnapshot = hasSnapshot || len(b.Snapshots) > 0
	}
	restore := "ichor restore --live"
	if d.Next.AgentOn != "" || d.Cluster.Reason == "Paused" || d.In.Observes() || !hasSnapshot {
		restore = "ichor restore --recover-cluster"
	}
	restore += " --cluster " + d.In.Cluster.Name()
	for _, name := range silent {
		restore += " --without " + name
	}
	switch {
	case !hasSnapshot:
		return fmt.Sprintf("%s; Ichor has no snapshot, so a restore needs one of your own: reset the other control planes and run '%s --file FILE'", repair, restore)
	case strings.Contains(restore, "--recover-cluster"):
		return fmt.Sprintf("%s; otherwise reset the other control planes and restore a snapshot with '%s'", repair, restore)
	}
	return fmt.Sprintf("%s; otherwise restore a snapshot with '%s'", repair, restore)
}
