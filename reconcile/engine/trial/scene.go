package trial

import (
	"cmp"
	"slices"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/regression"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// reading is the result of asking for the workloads.
type reading int

const (
	// requested means that the decision is repeated once they are read.
	requested reading = iota
	unreadable
	read
)

// ask reports whether the decision's input answers a query, and requests that if it does not.
func ask(d *steps.Decision, q workload.Query) reading {
	d.In.RequestKubernetes()
	switch {
	case d.In.Kubernetes == nil:
		return requested
	case readProblem(d) != "":
		return unreadable
	case !d.In.Workloads.Query.Covers(q):
		d.Plan.NeedWorkloads = d.Plan.NeedWorkloads.Merge(q)
		return requested
	}
	return read
}

func readProblem(d *steps.Decision) string {
	if d.Etcd.ReadOnly() {
		return "etcd refuses writes, so their status is not updated"
	}
	return cmp.Or(d.In.Kubernetes.Problem, d.In.Workloads.Problem)
}

// queryFor selects the pods of some machines, and of the owners whose status is not enough. What one
// read shows can add owners to the next.
func queryFor(d *steps.Decision, t *clusterstate.Trial, machines []string) workload.Query {
	view := d.In.Workloads.View
	q := workload.Query{Cluster: true, NewPods: len(machines) > 0}
	for _, name := range machines {
		node, registered := core.NodeOf(d.In, name)
		if !registered {
			continue
		}
		q.Nodes = append(q.Nodes, node.Name)
		for _, pod := range view.Nodes[node.Name].Pods {
			if !pod.Restarted.IsZero() {
				q.Owners = append(q.Owners, pod.Owner)
			}
		}
	}
	worse := worseIn(t.Findings)
	displaced := displacedOwners(d, t)
	for _, b := range t.Baseline {
		ref := regression.RefOf(b)
		owner := view.Owners[ref]
		_, moves := displaced[ref]
		switch {
		case worse[ref], ref.OfOperator():
		case moves && movesPods(ref.Kind): // A changed machine may reject its pods.
		case b.Ready > 0 && owner.Ready < owner.Desired:
		case b.Failing > 0 && owner.Ready > 0: // A pod may be Ready only between its crashes.
		default:
			continue
		}
		q.Owners = append(q.Owners, ref)
	}
	// The pods of a Node show whether it accepts them again.
	for _, ref := range q.Owners {
		for node, pods := range view.Owners[ref].Rejected {
			if !pods[0].Created.Before(t.Taken) {
				q.Nodes = append(q.Nodes, node)
			}
		}
	}
	return q
}

// sceneOf relates the workloads, which must have been read, to the record.
func sceneOf(d *steps.Decision, t *clusterstate.Trial) regression.Scene {
	s := regression.Scene{
		View:      d.In.Workloads.View,
		Places:    placesOf(d, t),
		Ignores:   settings(d).Ignores,
		Quiet:     d.In.Timing.Quiet,
		Began:     t.Taken,
		Recent:    t.Phase == clusterstate.TrialWorking || t.Phase == clusterstate.TrialWatching,
		Displaced: displacedOwners(d, t),
		Worse:     worseIn(t.Findings),
		Reported:  worseIn(xslices.Filter(t.Findings, func(f clusterstate.Finding) bool { return f.Phase.Reported() })),
	}
	s.Now = clusterTime(s)
	s.LostRoom = lostRoom(t, s.Places)
	return s
}

// displacedOwners returns the value of Scene.Displaced.
func displacedOwners(d *steps.Decision, t *clusterstate.Trial) map[workload.Ref]time.Time {
	displaced := map[workload.Ref]time.Time{}
	for _, name := range inPhase(t, clusterstate.MachineChanging) {
		m := t.Machines[name]
		if !steps.BeingChanged(d.Next, name) {
			continue
		}
		for _, w := range m.Before {
			ref := refOf(w)
			if first, known := displaced[ref]; !known || m.Taken.Before(first) {
				displaced[ref] = m.Taken
			}
		}
	}
	return displaced
}

func placesOf(d *steps.Decision, t *clusterstate.Trial) map[string]regression.Place {
	places := make(map[string]regression.Place, len(d.In.Kubernetes.Nodes))
	for _, node := range d.In.Kubernetes.Strangers {
		place := regression.Place{Node: node, Standing: regression.Down}
		if node.Ready == fact.Yes {
			place.Standing = regression.Unchanged
		}
		places[node.Name] = place
	}
	for name, node := range d.In.Kubernetes.Nodes {
		place := regression.Place{Node: node, Machine: name, Config: d.In.Seen[name].Active, Standing: standingOf(d, t, name)}
		if m := t.Machines[name]; place.Standing == regression.Changed && m.Placement != "" {
			place.Relabeled = m.Placement != placementOf(d, name, d.Next.Machines[name])
		}
		if m := t.Machines[name]; m != nil && !m.PassedAt.IsZero() {
			place.Passed = new(m.PassedAt)
		}
		places[node.Name] = place
	}
	return places
}

func standingOf(d *steps.Decision, t *clusterstate.Trial, name string) regression.Standing {
	m := t.Machines[name]
	switch {
	case m == nil && setAside(d, name): // The change has not reached it, and will not.
		return regression.Accepted
	case steps.BeingChanged(d.Next, name):
		return regression.Changing
	case m != nil && m.Phase == clusterstate.MachineAccepted:
		return regression.Accepted
	case !runsPods(d, name):
		return regression.Down
	case m == nil:
		return regression.Unchanged
	case m.Phase == clusterstate.MachineChanging: // Its change has stopped, and has its own status.
		return regression.Down
	}
	return regression.Changed
}

func runsPods(d *steps.Decision, name string) bool {
	seen, _ := d.In.Observed(name)
	node, _ := core.NodeOf(d.In, name)
	return seen.Stage == "running" && node.Ready == fact.Yes
}

// lostRoom reports whether a Node that Ichor is not changing now has stopped taking pods since the baseline.
func lostRoom(t *clusterstate.Trial, places map[string]regression.Place) bool {
	deleted := func(name string) bool {
		_, exists := places[name]
		return !exists
	}
	lost := len(places) < t.Nodes || slices.ContainsFunc(t.Present, deleted)
	for _, place := range places {
		if place.Relabeled {
			return false // That is the likelier reason why a pod fits nowhere.
		}
		if absent(place.Node) && place.Standing != regression.Changing && !slices.Contains(t.Absent, place.Name) {
			lost = true
		}
	}
	return lost
}

func absent(node kube.Node) bool { return node.Ready != fact.Yes || node.Unschedulable }

// placementOf covers only the labels and taints that Git sets. Those of a feature discovery
// disappear with a device, and must not excuse its DaemonSet.
func placementOf(d *steps.Decision, name string, memory *clusterstate.MachineState) string {
	var labels, taints map[string]string
	if active := d.In.Seen[name].Active; active != nil && active.K8sNodeConfig() != nil {
		labels = active.K8sNodeConfig().Labels()
		taints = active.K8sNodeConfig().Taints()
	}
	return shortDigest(labels, taints, ownedMetadata(memory))
}

func ownedMetadata(memory *clusterstate.MachineState) []string {
	if memory.Node == nil {
		return nil
	}
	return memory.Node.Owned
}
