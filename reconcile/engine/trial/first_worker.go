package trial

import (
	"slices"

	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// An empty worker cannot show what a change does to pods, so a change starts with the worker that runs the most workloads.

// BusiestFirst moves the worker that was chosen for the pending change to the front, before a stable sort by turn.
func BusiestFirst(s *clusterstate.State, machines []*schema.TalosMachine) {
	n := slices.IndexFunc(machines, func(m *schema.TalosMachine) bool { return m.Metadata.Name == s.FirstWorker })
	if n > 0 {
		first := machines[n]
		copy(machines[1:], machines[:n])
		machines[0] = first
	}
}

// chooseFirstWorker chooses once for each change, because drains move the pods.
func chooseFirstWorker(d *steps.Decision) {
	var waiting []string
	for _, m := range d.In.Cluster.Machines {
		if !core.IsControlPlane(m) && lacksAny(d, m.Metadata.Name, machineParts) {
			waiting = append(waiting, m.Metadata.Name)
		}
	}
	switch {
	case len(waiting) < 2, !Checks(d), d.In.Observes():
		d.Next.FirstWorker = ""
	case d.Next.FirstWorker == "":
		d.Next.FirstWorker = busiest(d, waiting)
	}
}

// busiest returns the worker with Ready pods of the most workloads. If that is not known, it is the first one.
func busiest(d *steps.Decision, workers []string) string {
	for _, m := range d.In.Cluster.Machines {
		name := m.Metadata.Name
		underWay := steps.BeingChanged(d.Next, name) || d.Next.Machines[name].StagedDigest != ""
		if underWay || d.Eligible(name) && !core.RunsReady(d.In.Seen[name]) {
			return workers[0] // The order must not change now, and a read must not delay a repair.
		}
	}
	owners := surveyedOwners(d.In.Workloads.View.Owners)
	if ask(d, workload.Query{Cluster: true, Owners: owners}) != read {
		return workers[0]
	}
	workloads := map[string]int{}
	for _, ref := range owners {
		for _, node := range slices.Compact(slices.Sorted(slices.Values(d.In.Workloads.View.ReadyOn[ref]))) {
			workloads[node]++
		}
	}
	return slices.MaxFunc(workers, func(a, b string) int {
		nodeA, _ := core.NodeOf(d.In, a)
		nodeB, _ := core.NodeOf(d.In, b)
		return workloads[nodeA.Name] - workloads[nodeB.Name]
	})
}
