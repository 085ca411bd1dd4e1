package converge

import (
	"slices"

	"ichor.maesh.dev/kube/drain"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// uncordonLeftovers uncordons Nodes that an operation or rollout left cordoned after an API outage,
// cancellation, pause or crash. It leaves a Node whose last update failed to retryUncordon.
func uncordonLeftovers(d *steps.Decision) steps.Result {
	for _, call := range collectUncordons(d) {
		if d.In.Deferred[call.Machine] == "" {
			return steps.Result{Action: &call}
		}
	}
	return steps.Result{}
}

// retryUncordon runs after all other work, so that a Node that Kubernetes refuses to update holds up none of it.
func retryUncordon(d *steps.Decision) steps.Result {
	calls := collectUncordons(d)
	if len(calls) == 0 {
		return steps.Result{}
	}
	return steps.Result{Action: &calls[0]}
}

// collectUncordons returns a call for each leftover cordon, and forgets the cordons that are gone. It
// returns none while the cluster lock is held, because the holder may be working on the same machine.
func collectUncordons(d *steps.Decision) (calls []core.Action) {
	if d.Queued(activity.Upkeep) != diag.None {
		return nil
	}
	for _, op := range d.Next.Operations {
		if op.Phase != clusterstate.OperationRunning && op.Phase != clusterstate.OperationShutDown {
			calls = appendCall(calls, uncordonLeftover(d, op.Target, op.Evacuation))
		}
	}
	for n := range d.Next.Cordons {
		left := &d.Next.Cordons[n]
		calls = appendCall(calls, uncordonLeftover(d, left.Machine, &left.Evacuation))
	}
	d.Next.Cordons = slices.DeleteFunc(d.Next.Cordons, func(left clusterstate.LeftCordon) bool { return left.Lifted })
	if len(d.Next.Cordons) == 0 {
		d.Next.Cordons = nil
	}
	for _, m := range d.In.Cluster.Machines {
		calls = appendCall(calls, uncordonOrphan(d, m.Metadata.Name))
	}
	return calls
}

// uncordonOrphan returns the call that removes a cordon of Ichor that no work owns, such as one that
// a restore brought back. Talos reports the annotation, so finding none costs no request. An
// annotation without a cordon is removed too, or a later cordon by a person would look like Ichor's.
func uncordonOrphan(d *steps.Decision, name string) *core.Action {
	if d.In.Seen[name].CordonedBy == "" || !d.Eligible(name) || mayOwnCordon(d.Next, name) {
		return nil
	}
	d.In.RequestKubernetes()
	node, _ := core.NodeOf(d.In, name)
	if node.CordonedBy == "" {
		return nil
	}
	return &core.Action{Kind: core.ActUncordon, Machine: name, Node: node.Name, NodeUID: node.UID, Holder: node.CordonedBy,
		Why: diag.Newf("uncordoning %s, because the work that cordoned it has ended", name)}
}

// mayOwnCordon reports whether any work on the machine has not ended. Owners such as "rollout" are
// not unique, so the annotation cannot tell.
func mayOwnCordon(s *clusterstate.State, name string) bool {
	return s.FlightOf(name) != clusterstate.Flight{} ||
		slices.ContainsFunc(s.Cordons, func(left clusterstate.LeftCordon) bool { return left.Machine == name }) ||
		slices.ContainsFunc(s.Operations, func(op *clusterstate.OperationState) bool {
			return op.Target == name && (op.Phase == clusterstate.OperationRunning || drain.CordonPending(op.Evacuation))
		})
}

// uncordonLeftover returns the call that uncordons the machine, if one is due.
func uncordonLeftover(d *steps.Decision, machine string, e *clusterstate.Evacuation) *core.Action {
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
