package steps

import (
	"slices"

	"ichor.maesh.dev/kube/storage"
	"ichor.maesh.dev/kube/storage/live"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/healthgate"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// eviction reports whether Longhorn must move replicas off the machine, and returns the test for the
// end of that. A machine that rejoins etcd keeps its place in Longhorn, so only last replicas must
// leave it: the others may have nowhere to go. Longhorn moves nothing off a node that is down, so
// only last replicas hold its removal.
func (w gateWait) eviction(spec schema.RolloutSpec, purpose Purpose) (needed bool, done func(healthgate.LonghornNode) healthgate.Result) {
	view := w.In.Gates.View
	removesDownNode := purpose == ForRemoval && view.LonghornDown(w.node().Name)
	if healthgate.Evicts(spec, purpose == ForRemoval) && !removesDownNode {
		return true, view.Evicted
	}
	if purpose != ForWipe && !removesDownNode || !healthgate.Evicts(spec, true) {
		return false, nil
	}
	seen, _ := w.In.Observed(w.Machine)
	wipe := live.EtcdWipe(w.Machine, seen.Observation)
	if removesDownNode {
		wipe = storage.Wipe{Extent: storage.SystemDisk} // The replicas on its other disks leave the cluster too.
	}
	endangered := view.Endangered(w.node().Name, wipe)
	return !endangered.Open, func(healthgate.LonghornNode) healthgate.Result { return endangered }
}

// evict adds the eviction of Longhorn's replicas to the other gates. It starts once they have
// passed, and stops if one times out. It only records the need; SyncEvictions makes the calls.
func (w gateWait) evict(spec schema.StorageSpec, done func(healthgate.LonghornNode) healthgate.Result, others []clusterstate.GateStatus) []clusterstate.GateStatus {
	last, worst := w.status(healthgate.Eviction), worstGate(others)
	if started := w.Evicting || last.Blocked; worst.Blocked || worst.Message != diag.None && !started {
		w.Evicting = false
		return others
	}
	namespace := spec.Longhorn.NamespaceOrDefault()
	nodes := w.In.Gates.View.LonghornNodes[namespace]
	if len(nodes) == 0 || w.In.Kubernetes.Problem != "" {
		return append(others, last) // Either keeps the gates closed.
	}
	node, exists := nodes[w.node().Name]
	if !exists {
		w.Evicting = false
		return others
	}
	g := w.track(healthgate.Gate{Name: healthgate.Eviction, Timeout: spec.Limit()}, done(node), w.openGate(healthgate.Eviction))
	// After a timeout, the eviction is undone for the same length of time and then retried.
	w.Evicting = !g.Blocked || w.age(g.Since)/spec.Limit()%2 == 0
	recorded := slices.ContainsFunc(w.Next.Evictions, func(e clusterstate.ReplicaEviction) bool { return e.UID == string(node.UID) })
	if w.Evicting && !recorded {
		w.Next.Evictions = append(w.Next.Evictions, clusterstate.ReplicaEviction{
			Machine: w.Machine, Namespace: namespace, Node: node.Name, UID: string(node.UID),
			AllowScheduling: node.Spec.AllowScheduling, EvictionRequested: node.Spec.EvictionRequested,
		})
	}
	return append(others, g)
}

// SyncEvictions requests the Longhorn evictions that a wait needs and undoes the others. It works
// from the state alone, so it cleans up however the disruption has ended.
func SyncEvictions(d *Decision) (r Result) {
	if d.Next.Lock != nil || d.In.Gates.AssumeOpen {
		return r
	}
	var kept []clusterstate.ReplicaEviction
	for _, e := range d.Next.Evictions {
		if !syncEviction(d, e, &r) {
			kept = append(kept, e)
		}
	}
	d.Next.Evictions = kept
	return r
}

// syncEviction plans the next patch unless r has one, and reports whether the record can be dropped.
func syncEviction(d *Decision, e clusterstate.ReplicaEviction, r *Result) (finished bool) {
	if m := d.Next.Machines[e.Machine]; m != nil && m.Removed {
		return true // Its disks are gone, so nothing may be scheduled there.
	}
	needed := slices.ContainsFunc(d.Next.GateWaits, func(w *clusterstate.GateWait) bool { return w.Machine == e.Machine && w.Evicting })
	if !needed && disrupting(d.Next, e.Machine) || !d.gatesObserved() {
		return false
	}
	nodes, read := d.In.Gates.View.LonghornNodes[e.Namespace]
	node := nodes[e.Node]
	if string(node.UID) != e.UID {
		return read
	}
	patch, why := node.Patch(e.AllowScheduling, e.EvictionRequested), "restoring Longhorn's settings for "
	if needed {
		patch, why = node.Patch(false, true), "moving Longhorn's replicas off "
	}
	if patch != nil && r.Action == nil && d.Queued(activity.Upkeep) == diag.None {
		r.Action = &core.Action{Kind: core.ActPatchStorage, Machine: e.Machine, Node: e.Node, Patch: patch, Why: diag.New(why + e.Machine)}
	}
	return patch == nil && !needed
}
