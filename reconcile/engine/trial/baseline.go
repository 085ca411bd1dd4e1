package trial

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/regression"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// maxBaseline bounds the owners in a baseline, apart from those on the machines that are being changed.
const maxBaseline = 5000

// maxSurveyed is the most replicas of a cluster whose pods are all read at the start of a change. Only
// a pod shows that it is Ready between two crashes.
const maxSurveyed = 2000

// baselineQuery adds to queryFor the owners whose count of ready pods may mislead.
func baselineQuery(d *steps.Decision, t *clusterstate.Trial, machines []string) workload.Query {
	q := queryFor(d, t, machines)
	q.Operators = t.Phase == clusterstate.TrialClosed
	owners := d.In.Workloads.View.Owners
	if t.Phase == clusterstate.TrialClosed || t.Phase == clusterstate.TrialWaiting {
		q.Owners = append(q.Owners, surveyedOwners(owners)...)
	}
	for _, ref := range sortedOwners(owners) {
		if owners[ref].Ready < owners[ref].Desired {
			q.Owners = append(q.Owners, ref)
		}
	}
	return q
}

// surveyedOwners returns every owner, or none if there are too many pods to read.
func surveyedOwners(owners map[workload.Ref]workload.Owner) []workload.Ref {
	replicas := 0
	for _, owner := range owners {
		replicas += owner.Desired
	}
	if replicas > maxSurveyed {
		return nil
	}
	return sortedOwners(owners)
}

func sortedOwners(owners map[workload.Ref]workload.Owner) []workload.Ref {
	return slices.SortedFunc(maps.Keys(owners), func(a, b workload.Ref) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
	})
}

// startBaseline records the cluster's time and its Nodes at the start of a change.
func startBaseline(t *clusterstate.Trial, scene regression.Scene) {
	if len(t.Findings) == 0 { // Otherwise their pods would become older than the change.
		t.Taken = scene.Now
	}
	recordNodes(t, scene)
}

// recordNodes notes which Nodes take pods, so that a later loss of room is known.
func recordNodes(t *clusterstate.Trial, scene regression.Scene) {
	t.Nodes = len(scene.Places)
	t.Absent = nil
	t.Present = nil
	for _, name := range slices.Sorted(maps.Keys(scene.Places)) {
		place := scene.Places[name]
		if absent(place.Node) {
			t.Absent = append(t.Absent, name)
		} else if place.Machine != "" {
			t.Present = append(t.Present, name)
		}
	}
}

// clusterTime is the latest heartbeat, with the precision of a pod's creation time.
func clusterTime(scene regression.Scene) (latest time.Time) {
	for _, place := range scene.Places {
		if place.Heartbeat.After(latest) {
			latest = place.Heartbeat
		}
	}
	return core.Stamp(latest).Truncate(time.Second)
}

// countAccepted makes the accepted failures of machines that change again a part of the baseline, because
// their pods are no longer excused afterwards.
func countAccepted(t *clusterstate.Trial, scene regression.Scene, machines []string) {
	for node, place := range scene.Places {
		m := t.Machines[place.Machine]
		if m != nil && m.Phase == clusterstate.MachineAccepted && slices.Contains(machines, place.Machine) {
			place.Standing = regression.Changing
			scene.Places[node] = place
		}
	}
}

// extendBaseline adds new owners, and writes off what already fails on the machines that get their first
// part. An owner that is worse keeps its entry, so the change's own damage never becomes the baseline.
func extendBaseline(t *clusterstate.Trial, scene regression.Scene, machines []string) {
	var unchanged []string
	for node, place := range scene.Places {
		m := t.Machines[place.Machine]
		if slices.Contains(machines, place.Machine) && (m == nil || len(m.Parts) == 0) {
			unchanged = append(unchanged, node)
		}
	}
	known := map[workload.Ref]bool{}
	for n, b := range t.Baseline {
		ref := regression.RefOf(b)
		known[ref] = true
		result, _ := scene.CompareOwner(b)
		switch _, exists := scene.Owners[ref]; {
		case !exists, scene.Worse[ref], result == regression.Worse:
		case scene.Recent:
			t.Baseline[n] = scene.WriteOff(b, unchanged)
		default: // What has happened elsewhere since the workloads settled is not due to the change.
			t.Baseline[n] = scene.OwnerBaseline(ref)
		}
	}
	onChanging := map[workload.Ref]bool{}
	for _, node := range scene.Nodes {
		for _, pod := range node.Pods {
			onChanging[pod.Owner] = true
		}
	}
	for _, ref := range sortedOwners(scene.Owners) {
		owner := scene.Owners[ref]
		switch {
		case known[ref], scene.Ignores(ref.Name), owner.Desired == 0:
		case owner.Updating: // Its pods may fail without any change to a machine.
		case len(t.Baseline) < maxBaseline, onChanging[ref]:
			t.Baseline = append(t.Baseline, scene.OwnerBaseline(ref))
		}
	}
}

// takeBefore records what works on a machine. What an earlier change has broken there stays in the record.
func takeBefore(d *steps.Decision, t *clusterstate.Trial, name string, scene regression.Scene) {
	m := t.Machines[name]
	if !runsPods(d, name) {
		return
	}
	node, _ := core.NodeOf(d.In, name)
	worse := worseIn(findingsOf(t, name))
	var before []clusterstate.Workload
	kept := map[workload.Ref]bool{}
	for _, w := range m.Before {
		if ref := refOf(w); worse[ref] {
			w.Containers = ""
			before = append(before, w)
			kept[ref] = true
		}
	}
	working := append(scene.NodeBaseline(node.Name), scene.NewPodBaseline(node.Name)...)
	drains := awaitsDrain(d, d.In.Cluster.Machine(name))
	if drains { // A drain also displaces the pods that have only just arrived.
		working = append(working, scene.Arriving(node.Name)...)
	}
	if core.RunsReady(d.In.Seen[name]) {
		working = append(working, healthOf(name))
	}
	for _, w := range working {
		if !kept[refOf(w)] {
			before = append(before, w)
			kept[refOf(w)] = true
		}
	}
	m.Before = before
	m.Taken = scene.Now
	m.BootID = node.BootID
	m.Placement = placementOf(d, name, d.In.Record(name))
	planPulls(d, t, name, scene.Nodes[node.Name])
	if drains {
		countDrained(t, scene, node)
	}
}

// countDrained notes in the baseline which pods the drain of a Node will evict.
func countDrained(t *clusterstate.Trial, scene regression.Scene, node kube.Node) {
	pods := map[workload.Ref]int{}
	for _, pod := range scene.Nodes[node.Name].Pods {
		if !pod.Leaving && movesPods(pod.Owner.Kind) {
			pods[pod.Owner]++
		}
	}
	for n, b := range t.Baseline {
		ref := regression.RefOf(b)
		if pods[ref] > 0 && ref.OfOperator() {
			t.Baseline[n].Drained = true
		}
		if node.Unschedulable && node.CordonedBy == "" {
			t.Baseline[n].Cordoned += pods[ref]
		}
	}
}

// hasWorkloads reports whether anything works that a change could make worse.
func hasWorkloads(scene regression.Scene) bool {
	for ref, owner := range scene.Owners {
		if owner.Ready > 0 && !scene.Ignores(ref.Name) {
			return true
		}
	}
	for name, node := range scene.Nodes {
		if len(node.Images) > 0 || len(scene.NodeBaseline(name)) > 0 {
			return true
		}
	}
	return false
}
