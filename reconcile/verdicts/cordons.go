package verdicts

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/kube/drain"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

// conditionCordoned marks a machine that keeps a cordon of Ichor although no work advances on it.
const conditionCordoned = "Cordoned"

// pausedAfterShutdown returns the cordons of the machines that are back from a shutdown, which a pause keeps from completing.
func pausedAfterShutdown(d *steps.Decision) map[string]steps.HeldCordon {
	held := map[string]steps.HeldCordon{}
	for _, op := range d.Next.Operations {
		if op.Phase != clusterstate.OperationShutDown || !drain.CordonPending(op.Evacuation) {
			continue
		}
		memory := d.Next.Machines[op.Target]
		if memory == nil || memory.BootID == op.BootID {
			continue
		}
		if d.Cluster.Reason == "Paused" || steps.MachinePaused(d, op.Target) {
			held[op.Target] = steps.HeldCordon{Drain: op.Evacuation}
		}
	}
	return held
}

// ReportCordons keeps conditionCordoned up to date. It must run after the calls are planned.
func ReportCordons(d *steps.Decision) {
	held, before := steps.HeldCordons(d.Next), steps.HeldCordons(d.In.State)
	maps.Copy(held, pausedAfterShutdown(d))
	longest := d.In.Cluster.Object.Spec.Rollout.Drain.Limit() + core.InstallTimeout(d.In.Timing) + d.In.Timing.Return
	for name, memory := range d.Next.Machines {
		c, has := held[name]
		switch seen, _ := d.In.Observed(name); {
		case has || memory.Removed || seen.Unschedulable == fact.No:
			memory.Conditions.Drop(core.ConditionUnschedulable)
		case seen.Unschedulable == fact.Yes && seen.CordonedBy == "":
			core.RaiseCondition(d.In, memory, core.ConditionUnschedulable, diag.New("the Node is cordoned, but not by Ichor"))
		}
		if !has && !memory.Removed {
			reportOrphanedCordon(d, name)
			continue
		}
		if memory.Removed || uncordoned(d, name) {
			memory.Conditions.Drop(conditionCordoned)
			continue
		}
		limit, why := d.In.Timing.Patience, c.Why
		switch {
		case d.Cluster.Reason == "Paused":
			why = "the cluster is paused"
		case steps.MachinePaused(d, name):
			why = "the machine is paused"
		case why == "" || before[name].Why == "": // Work that has just stopped uncordons next.
			limit, why = longest, "its change has not finished"
		}
		if readout.Find(memory, conditionCordoned) != nil || cordonAge(d, c.Drain) >= limit {
			core.RaiseCondition(d.In, memory, conditionCordoned, diag.Newf("Ichor cordoned %s at %s, and %s", name, c.Drain.Since.Format(core.MinuteFormat), why).
				With(remedy.Run("kubectl uncordon %s", c.Drain.Node).When("once the machine can run pods")))
		}
	}
}

// reportOrphanedCordon reports a cordon of Ichor that the state does not record, as after a restore,
// from the first failure to remove it, or the pause of that restore, until it is gone.
func reportOrphanedCordon(d *steps.Decision, name string) {
	memory := d.Next.Machines[name]
	seen, _ := d.In.Observed(name)
	if seen.CordonedBy == "" || uncordoned(d, name) {
		memory.Conditions.Drop(conditionCordoned)
		return
	}
	node, known := core.NodeOf(d.In, name)
	restore := core.Restoring(d.Next)
	paused := restore != nil && restore.Phase == clusterstate.OperationPaused
	if paused || known && d.In.Deferred[name] != "" {
		core.RaiseCondition(d.In, memory, conditionCordoned, diag.Newf("Ichor cordoned %s, and could not remove the cordon yet", name).
			With(remedy.Run("kubectl uncordon %s", cmp.Or(node.Name, d.In.Hostname(name))).When("once the machine can run pods")))
	}
}

// cordonAge uses the wall clock, because it only starts a report.
func cordonAge(d *steps.Decision, e *clusterstate.Evacuation) time.Duration {
	return d.In.Now.Sub(e.Since)
}

// uncordoned reports whether the cordon is gone or about to be removed.
func uncordoned(d *steps.Decision, name string) bool {
	raised := readout.Find(d.Next.Machines[name], conditionCordoned) != nil
	if !raised && uncordonIsNext(d, name) {
		return true
	}
	if raised {
		d.In.RequestKubernetes() // A machine that is down cannot tell.
	}
	if node, known := core.NodeOf(d.In, name); known {
		return !node.Unschedulable
	}
	seen, _ := d.In.Observed(name)
	return seen.Unschedulable == fact.No
}

// uncordonIsNext reports whether cordons are being removed, one in each pass, and that has not failed for the machine.
func uncordonIsNext(d *steps.Decision, name string) bool {
	if d.In.Deferred[name] != "" {
		return false
	}
	return slices.ContainsFunc(d.Plan.Actions, func(a core.Action) bool {
		return a.Kind == core.ActUncordon && d.In.Deferred[a.Machine] == ""
	})
}
