package converge

import (
	"slices"

	"ichor.maesh.dev/reconcile/internal/activity"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/statefile"
)

// uncordonLeftovers uncordons Nodes that an operation or rollout left cordoned after an API outage,
// cancellation, pause or crash. It waits while the cluster lock is held, because the holder may be
// working on the same machine.
func uncordonLeftovers(d *steps.Decision) (r steps.Result) {
	if d.Queued(activity.Upkeep) != "" {
		return r
	}
	for _, op := range d.Next.Operations {
		if active := op.Phase == statefile.OperationRunning || op.Phase == statefile.OperationShutDown; !active && r.Action == nil {
			r.Action = uncordonLeftover(d, op.Target, op.Evacuation)
		}
	}
	for n := 0; n < len(d.Next.Cordons) && r.Action == nil; n++ {
		r.Action = uncordonLeftover(d, d.Next.Cordons[n].Machine, &d.Next.Cordons[n].Evacuation)
	}
	d.Next.Cordons = slices.DeleteFunc(d.Next.Cordons, func(left statefile.LeftCordon) bool { return left.Lifted })
	if len(d.Next.Cordons) == 0 {
		d.Next.Cordons = nil
	}
	return r
}

// uncordonLeftover returns the call that uncordons the machine, if one is due.
func uncordonLeftover(d *steps.Decision, machine string, e *statefile.Evacuation) *core.Action {
	if m := d.In.Cluster.Machine(machine); m != nil {
		if _, is := core.Paused(m.Metadata); is {
			return nil
		}
	}
	out := steps.Uncordon(d.In, machine, e)
	if out.NeedKubernetes {
		d.In.RequestKubernetes()
	}
	return out.Act
}
