package steps

import (
	"cmp"
	"fmt"
	"time"

	"ichor.maesh.dev/internal/text/duration"
	"ichor.maesh.dev/kube/drain"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Progress is what a drain or an uncordon needs next. The zero value means that it is done.
type Progress struct {
	Act  *core.Action
	Wait diag.Message
	// Stuck is why it cannot finish.
	Stuck diag.Message
	// NeedKubernetes requests an observation of the Kubernetes API.
	NeedKubernetes bool
}

// Done reports whether nothing is left to do.
func (e Progress) Done() bool { return e == Progress{} }

// Drain drains a machine that will come back, unless no other node can take its pods: evicting
// them would only lengthen their outage. A drain that has started is finished. While etcd has an
// alarm no drain can succeed, so a control plane goes down without one, except for an upgrade.
func Drain(in *core.Input, machine, owner string, kept **clusterstate.Evacuation) Progress {
	if m := in.Cluster.Machine(machine); m != nil && core.IsControlPlane(m) && owner != core.LockUpgrade && !drain.Over(*kept) && core.ViewEtcd(in).ReadOnly() {
		*kept = cmp.Or(*kept, &clusterstate.Evacuation{Owner: owner, Since: in.Timestamp(), Lifted: true})
		(*kept).Undrained = diag.New(machine + " was not drained, because Kubernetes accepts no writes while etcd has an alarm")
	}
	if e := *kept; (e == nil || e.NodeUID == "") && in.Kubernetes != nil && keepsPodsIfAlone(in, machine) && !podsCanMove(in, machine) {
		return SkipDrain(in, machine, owner, kept, "no other node could take its pods")
	}
	if e := *kept; e != nil && e.Drained {
		in.RequestKubernetes()
		if node, known := core.NodeOf(in, machine); known && !node.Unschedulable || e.Cordoned && e.Lifted {
			e.Drained, e.Since = false, in.Timestamp() // It has been uncordoned, so it may have pods again.
		}
	}
	return DrainNode(in, machine, owner, kept)
}

// SkipDrain records that a machine goes down with its pods on it.
func SkipDrain(in *core.Input, machine, owner string, kept **clusterstate.Evacuation, why string) Progress {
	if drain.Over(*kept) {
		return Progress{}
	}
	if in.Kubernetes == nil {
		return Progress{NeedKubernetes: true}
	}
	e := &clusterstate.Evacuation{Owner: owner, Since: in.Timestamp(), Lifted: true}
	message := fmt.Sprintf("%s was not drained: %s", machine, why)
	if _, known := in.Kubernetes.Nodes[machine]; known {
		e.Skipped = diag.New(message)
	} else {
		e.Undrained = diag.New(message)
	}
	*kept = e
	return Progress{}
}

// DrainNote returns the suffix for a result message if the machine was not drained.
func DrainNote(e *clusterstate.Evacuation) diag.Message {
	if e == nil || e.Undrained == diag.None && e.Skipped == diag.None {
		return diag.None
	}
	return diag.Newf("; %s", cmp.Or(e.Undrained, e.Skipped))
}

// DrainNode cordons a machine for owner and evicts its pods until none is left and its volumes are
// detached, for at most spec.rollout.drain.timeout. kept points to its record in the next state.
func DrainNode(in *core.Input, machine, owner string, kept **clusterstate.Evacuation) Progress {
	if drain.Over(*kept) {
		return Progress{}
	}
	if in.Kubernetes == nil {
		return Progress{NeedKubernetes: true}
	}
	if *kept == nil {
		*kept = &clusterstate.Evacuation{Owner: owner, Since: in.Timestamp()}
	}
	e, view := *kept, in.Kubernetes
	limit := in.Cluster.Object.Spec.Rollout.Drain.Limit()
	if in.Elapsed(e.Since) >= limit/2 && waitsForMate(in, machine) {
		e.Since = in.Timestamp()
	}
	since := in.AwaitStep(machine, e.Since, limit).Age
	if in.Stabilizing(machine) {
		since = min(since, limit/2) // Nobody was evicting its pods meanwhile.
	}
	if view.Problem != "" {
		if since >= limit {
			return Progress{Stuck: diag.Newf("could not drain %s within %s, because the Kubernetes API is unavailable: %s", machine, limit, view.Problem).
				With(remedy.Do("repair it"), remedy.Edit("raise spec.rollout.drain.timeout"))}
		}
		return Progress{Wait: diag.Newf("waiting to drain %s: the Kubernetes API is unavailable: %s", machine, view.Problem)}
	}
	node, known := view.Nodes[machine]
	if doubt := view.Doubts[machine]; !known && doubt != "" {
		return Progress{Stuck: diag.Newf("cannot drain %s: %s", machine, doubt)}
	}
	if !known {
		e.Undrained = diag.New(machine + " has no Node in Kubernetes, so there is nothing to drain")
		return Progress{}
	}
	if e.NodeUID != node.UID {
		e.Node, e.NodeUID, e.Cordoned, e.Lifted = node.Name, node.UID, false, false
	}
	if node.Unschedulable && drain.MayUncordon(node, owner) {
		e.Cordoned, e.Lifted = true, false
	} else if node.Unschedulable {
		e.Cordoned, e.Lifted = false, true // The cordon is not ours to remove.
	}
	last := view.LastDrain(core.DrainKey(machine, e))
	switch drain.Next(node, last, since, limit) {
	case drain.Done:
		e.Drained = true
		return Progress{}
	case drain.Cordon:
		e.Cordoned, e.Lifted = true, false
		return Progress{Act: &core.Action{Kind: core.ActCordon, Machine: machine, Node: node.Name, NodeUID: node.UID, Holder: owner,
			Why: diag.Newf("cordoning %s", machine)}}
	case drain.CordonTimedOut:
		return Progress{Stuck: diag.Newf("could not cordon %s within %s", machine, limit).
			With(remedy.Do("check the Node"), remedy.Edit("raise spec.rollout.drain.timeout"))}
	case drain.EvictTimedOut:
		if last == nil {
			return Progress{Stuck: diag.Newf("could not drain %s within %s: no round of evictions finished", machine, limit)}
		}
		return Progress{Stuck: diag.Newf("could not drain %s in %s (the limit is %s): %s",
			machine, duration.Format(since.Round(time.Second)), duration.Format(limit), drain.Remaining(last)).With(adviceRemedies(last.Advice())...)}
	}
	return Progress{Act: &core.Action{Kind: core.ActEvict, Machine: machine, Node: e.Node, NodeUID: e.NodeUID, Holder: e.Owner, Drain: core.DrainKey(machine, e),
		LastRound: last, Force: in.Cluster.Object.Spec.Rollout.Drain.Force, Why: diag.Newf("draining %s: %s", machine, drain.Remaining(last))}}
}

// Uncordon removes the cordon that a drain set.
func Uncordon(in *core.Input, machine string, e *clusterstate.Evacuation) Progress {
	if !drain.CordonPending(e) {
		return Progress{}
	}
	if in.Kubernetes == nil {
		return Progress{NeedKubernetes: true}
	}
	if in.Kubernetes.Problem != "" {
		return Progress{Wait: diag.Newf("waiting to uncordon %s: the Kubernetes API is unavailable: %s", machine, in.Kubernetes.Problem)}
	}
	node, name, known := core.CordonedNode(in.Kubernetes, machine, e)
	if !known || !drain.MayUncordon(node, e.Owner) {
		e.Lifted = true
		return Progress{}
	}
	return Progress{Act: &core.Action{Kind: core.ActUncordon, Machine: name, Node: node.Name, NodeUID: node.UID, Holder: e.Owner,
		Why: diag.Newf("uncordoning %s", machine)}}
}
