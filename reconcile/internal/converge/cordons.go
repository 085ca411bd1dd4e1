package converge

import (
	"fmt"
	"slices"

	"ichor.maesh.dev/internal/diag"
	"ichor.maesh.dev/internal/drain"
	"ichor.maesh.dev/reconcile/internal/activity"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/statefile"
)

// uncordonLeftovers uncordons Nodes that an operation or rollout left cordoned after an API outage,
// cancellation, pause or crash. It waits while the cluster lock is held, because the holder may be
// working on the same machine.
func uncordonLeftovers(d *steps.Decision) (r steps.Result) {
	if d.Queued(activity.Upkeep) != diag.None {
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
	if r.Action == nil {
		r.Action = uncordonOrphan(d)
	}
	return r
}

// uncordonOrphan returns the call that removes a cordon of Ichor that no work owns, such as one that
// a restore brought back. Talos reports the annotation, so finding none costs no request. An
// annotation without a cordon is removed too, or a later cordon by a person would look like Ichor's.
func uncordonOrphan(d *steps.Decision) *core.Action {
	for _, m := range d.In.Cluster.Machines {
		name := m.Metadata.Name
		if d.In.Seen[name].CordonedBy == "" || !d.Eligible(name) || mayOwnCordon(d.Next, name) {
			continue
		}
		d.In.RequestKubernetes()
		if node, _ := core.NodeOf(d.In, name); node.CordonedBy != "" {
			return &core.Action{Kind: core.ActUncordon, Machine: name, Node: node.Name, NodeUID: node.UID, Owner: node.CordonedBy,
				Why: fmt.Sprintf("uncordoning %s, because the work that cordoned it has ended", name)}
		}
	}
	return nil
}

// mayOwnCordon reports whether any work on the machine has not ended. Owners such as "rollout" are
// not unique, so the annotation cannot tell.
func mayOwnCordon(s *statefile.State, name string) bool {
	return core.FlightOf(s, name) != statefile.Flight{} ||
		slices.ContainsFunc(s.Cordons, func(left statefile.LeftCordon) bool { return left.Machine == name }) ||
		slices.ContainsFunc(s.Operations, func(op *statefile.OperationState) bool {
			return op.Target == name && (op.Phase == statefile.OperationRunning || drain.CordonPending(op.Evacuation))
		})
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
