package converge

import (
	"slices"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/statefile"
)

// UncordonLeftovers lifts the cordon of an operation or a rollout that stopped before it could do so itself: because the Kubernetes API was away,
// because it was cancelled or its machine left alone, or because its agent died. Not while somebody holds the cluster lock, who may be at
// the same machine.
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

// uncordonLeftover lifts a cordon that was left behind; true when there is something to be done for it now.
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
