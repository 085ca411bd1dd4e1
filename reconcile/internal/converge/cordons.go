package converge

import (
	"slices"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/statefile"
)

// UncordonLeftovers uncordons Nodes that an operation or rollout left cordoned after an API outage,
// cancellation, pause or crash. It waits while the cluster lock is held, because the holder may be
// working on the same machine.
func UncordonLeftovers(d *steps.Decision) {
	if d.Next.Lock != nil {
		return
	}
	for _, op := range d.Next.Operations {
		active := op.Phase == statefile.OperationRunning || op.Phase == statefile.OperationShutDown
		if op.Evacuation != nil && !active && uncordonLeftover(d, op.Target, op.Evacuation) {
			return
		}
	}
	for n := range d.Next.Cordons {
		if left := &d.Next.Cordons[n]; uncordonLeftover(d, left.Machine, &left.Evacuation) {
			return
		}
	}
	d.Next.Cordons = slices.DeleteFunc(d.Next.Cordons, func(left statefile.LeftCordon) bool { return left.Lifted })
	if len(d.Next.Cordons) == 0 {
		d.Next.Cordons = nil
	}
}

// uncordonLeftover reports whether it planned to uncordon the machine.
func uncordonLeftover(d *steps.Decision, machine string, e *statefile.Evacuation) bool {
	if !e.Cordoned || e.Lifted {
		return false
	}
	if m := d.In.Cluster.Machine(machine); m != nil {
		if _, is := core.Paused(m.Metadata); is {
			return false
		}
	}
	out := steps.Uncordon(d.In, machine, e)
	if out.NeedKubernetes {
		d.In.RequestKubernetes()
	}
	if out.Act == nil {
		return false
	}
	d.Plan.Actions, d.Plan.Busy = []core.Action{*out.Act}, true
	return true
}
