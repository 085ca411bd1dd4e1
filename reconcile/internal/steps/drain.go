package steps

import (
	"cmp"
	"fmt"
	"time"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/statefile"
)

// blockedTimeout is how long what no waiting solves is waited for all the same: a person may be at it.
const blockedTimeout = 30 * time.Second

// Progress is what a machine needs next to be emptied of its pods, or to take pods again. Nothing set: it is done.
type Progress struct {
	Act  *core.Action
	Wait string
	// Stuck is why it comes to nothing.
	Stuck string
	// NeedKubernetes asks for a look at the Kubernetes API.
	NeedKubernetes bool
}

func (e Progress) Done() bool { return e == Progress{} }

// Drain drains a machine that will come back, unless no other node can take its pods: evicting
// them would only lengthen their outage. A drain that has started is finished.
func Drain(in *core.Input, machine, owner string, kept **statefile.Evacuation) Progress {
	if e := *kept; (e == nil || e.NodeUID == "") && in.Kubernetes != nil && !podsCanMove(in, machine) {
		return SkipDrain(in, machine, owner, kept, "no other node could take its pods")
	}
	return DrainNode(in, machine, owner, kept)
}

// SkipDrain records that a machine goes down with its pods on it.
func SkipDrain(in *core.Input, machine, owner string, kept **statefile.Evacuation, why string) Progress {
	if drainOver(*kept) {
		return Progress{}
	}
	if in.Kubernetes == nil {
		return Progress{NeedKubernetes: true}
	}
	e := &statefile.Evacuation{Owner: owner, Since: in.Timestamp(), Lifted: true}
	message := fmt.Sprintf("%s was not drained: %s", machine, why)
	if _, known := in.Kubernetes.Nodes[machine]; known {
		e.Skipped = message
	} else {
		e.Undrained = message
	}
	*kept = e
	return Progress{}
}

func drainOver(e *statefile.Evacuation) bool {
	return e != nil && (e.Drained || e.Undrained != "" || e.Skipped != "")
}

// DrainNote returns the suffix for a result message if the machine was not drained.
func DrainNote(e *statefile.Evacuation) string {
	if e == nil || e.Undrained == "" && e.Skipped == "" {
		return ""
	}
	return "; " + cmp.Or(e.Undrained, e.Skipped)
}

// DrainNode moves the pods off a machine: it is cordoned in the name of owner, and what may go is evicted round by round until nothing
// is left, its volumes included, for at most spec.rollout.drain.timeout. How far it is stands in kept, a place in the next state.
func DrainNode(in *core.Input, machine, owner string, kept **statefile.Evacuation) Progress {
	if drainOver(*kept) {
		return Progress{}
	}
	if in.Kubernetes == nil {
		return Progress{NeedKubernetes: true}
	}
	if *kept == nil {
		*kept = &statefile.Evacuation{Owner: owner, Since: in.Timestamp()}
	}
	e, view := *kept, in.Kubernetes
	limit := in.Cluster.Object.Spec.Rollout.Drain.Limit()
	since := in.Elapsed(core.DrainMoment(machine, e), e.Since)
	late := since >= limit
	if view.Problem != "" {
		if late {
			return Progress{Stuck: fmt.Sprintf("the pods on %s could not be moved away within %s, because the Kubernetes API could not be asked: %s; mend it, "+
				"or raise spec.rollout.drain.timeout", machine, limit, view.Problem)}
		}
		return Progress{Wait: fmt.Sprintf("the pods on %s are to be moved away, and the Kubernetes API can't be asked: %s", machine, view.Problem)}
	}
	node, known := view.Nodes[machine]
	if doubt := view.Doubts[machine]; !known && doubt != "" {
		return Progress{Stuck: fmt.Sprintf("the pods on %s can't be moved away: %s", machine, doubt)}
	}
	if !known {
		e.Undrained = machine + " has no Node in Kubernetes, so there is nothing to move away"
		return Progress{}
	}
	if e.NodeUID != node.UID {
		e.Node, e.NodeUID, e.Cordoned, e.Lifted = node.Name, node.UID, false, false
	}
	switch {
	case node.Unschedulable && node.CordonedBy == owner:
		e.Cordoned = true
	case node.Unschedulable:
		e.Lifted = true // it is somebody else's cordon, and stays
	case late:
		return Progress{Stuck: fmt.Sprintf("the pods on %s could not be moved away within %s: it takes pods, and could not be kept from that; look at the Node, or raise "+
			"spec.rollout.drain.timeout", machine, limit)}
	default:
		e.Cordoned, e.Lifted = true, false
		return Progress{Act: &core.Action{Kind: core.ActCordon, Machine: machine, Node: node.Name, NodeUID: node.UID, Owner: owner,
			Why: fmt.Sprintf("%s is to take no more pods", machine)}}
	}
	return evict(in, machine, e, since, limit)
}

// evict decides on one round of a drain, by what the last one left.
func evict(in *core.Input, machine string, e *statefile.Evacuation, since, limit time.Duration) Progress {
	late := since >= limit
	drain, says := in.Kubernetes.Drain, "what is on it is looked at"
	if in.Kubernetes.DrainOf != core.DrainKey(machine, e) {
		drain = nil
	}
	if drain == nil && late {
		return Progress{Stuck: fmt.Sprintf("the pods on %s could not be moved away within %s, and no round of the drain came to an end", machine, limit)}
	}
	if drain != nil {
		if drain.Done() {
			e.Drained = true
			return Progress{}
		}
		says = drain.Sentence()
		if late || len(drain.Blocked) > 0 && since >= min(blockedTimeout, limit) {
			return Progress{Stuck: fmt.Sprintf("the pods on %s could not be moved away in %s (the limit is %s): %s", machine, core.FormatDuration(since.Round(time.Second)), core.FormatDuration(limit), says)}
		}
	}
	return Progress{Act: &core.Action{Kind: core.ActEvict, Machine: machine, Node: e.Node, NodeUID: e.NodeUID, Owner: e.Owner, Drain: core.DrainKey(machine, e),
		Force: in.Cluster.Object.Spec.Rollout.Drain.Force, Why: fmt.Sprintf("the pods on %s are moved away: %s", machine, says)}}
}

// Uncordon takes the cordon of an evacuation away again, if it is its own.
func Uncordon(in *core.Input, machine string, e *statefile.Evacuation) Progress {
	if e == nil || e.Lifted || !e.Cordoned {
		return Progress{}
	}
	if in.Kubernetes == nil {
		return Progress{NeedKubernetes: true}
	}
	if in.Kubernetes.Problem != "" {
		return Progress{Wait: fmt.Sprintf("%s is to take pods again, and the Kubernetes API can't be asked: %s", machine, in.Kubernetes.Problem)}
	}
	node, name, known := core.CordonedNode(in.Kubernetes, machine, e)
	if !known || node.CordonedBy != e.Owner {
		e.Lifted = true
		return Progress{}
	}
	return Progress{Act: &core.Action{Kind: core.ActUncordon, Machine: name, Node: node.Name, NodeUID: node.UID, Owner: e.Owner,
		Why: fmt.Sprintf("%s takes pods again", machine)}}
}
