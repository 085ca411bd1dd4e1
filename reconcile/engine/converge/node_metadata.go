package converge

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/machineconfig/noderestriction"
)

// mostNodeUpdates bounds the length of one pass.
const mostNodeUpdates = 100

// updateNodes plans an update for each worker whose Node differs from Git. It runs only when
// nothing else is due, so a controller that reverts the updates cannot starve a rollout.
func updateNodes(d *steps.Decision) steps.Result {
	if d.Queued(activity.Upkeep) != diag.None {
		return steps.Result{}
	}
	var updates []core.Action
	evicting := false // A taint that evicts pods goes to one machine at a time.
	for _, m := range d.In.Cluster.Machines {
		name := m.Metadata.Name
		memory, want := d.Next.Machines[name], noderestriction.Forbidden(&m.Spec)
		if len(want) == 0 && memory.Node == nil || !d.Eligible(name) {
			continue
		}
		view := d.In.Kubernetes
		if d.In.RequestKubernetes(); view == nil || view.Problem != "" || len(updates) == mostNodeUpdates {
			break
		}
		node, registered := view.Nodes[name]
		if !registered {
			continue
		}
		owned := memory.Node
		action := updateNode(name, memory, node, want)
		if action == nil || d.In.Deferred[name] != "" {
			continue
		}
		restores := owned != nil && slices.Equal(owned.Owned, want)
		if !restores && !admit.AskToStart(d, admit.Request{Step: admit.Labels, Machine: name}).Admitted() {
			memory.Node = owned
			continue
		}
		if trial.RelabelingEvicts(d, m) && !admit.Ask(d, admit.Request{Step: admit.Labels, Machine: name}).Admitted() {
			memory.Node = owned
			continue
		}
		if trial.Checks(d) && trial.Evicts(d, *action) {
			if evicting || !admit.Ask(d, admit.Request{Step: admit.Taints, Machine: name}).Admitted() {
				memory.Node = owned
				continue
			}
			evicting = true
		}
		updates = append(updates, *action)
	}
	return steps.Calls(updates)
}

// updateNode records what Ichor owns on the Node, and returns the update that it needs, if any.
func updateNode(name string, memory *clusterstate.MachineState, node kube.Node, want []string) *core.Action {
	var owned []string
	if memory.Node != nil {
		owned = memory.Node.Owned
	}
	remove := slices.DeleteFunc(slices.Clone(owned), func(entry string) bool {
		return slices.Contains(want, entry) || !slices.Contains(node.Metadata, entry)
	})
	// A new entry needs an update even if the Node has it, to take it over from Talos.
	missing := slices.ContainsFunc(want, func(entry string) bool {
		return !slices.Contains(node.Metadata, entry) || !slices.Contains(owned, entry)
	})
	memory.Node = &clusterstate.NodeMetadata{Owned: slices.Concat(want, remove), InSync: !missing && len(remove) == 0}
	if memory.Node.InSync {
		if len(want) == 0 {
			memory.Node = nil
		}
		return nil
	}
	why := fmt.Sprintf("updating the labels and taints of %s through the Kubernetes API", name)
	if len(want) > 0 {
		why += "; set " + strings.Join(want, ", ")
	}
	if len(remove) > 0 {
		why += "; remove " + strings.Join(remove, ", ")
	}
	return &core.Action{Kind: core.ActUpdateNode, Machine: name, Node: node.Name, NodeUID: node.UID, Set: want, Remove: remove, Why: diag.New(why)}
}

// NodeUpdatePending is the status of a worker whose Node has not shown its labels and taints.
func NodeUpdatePending(d *steps.Decision, m *schema.TalosMachine) core.Verdict {
	name := m.Metadata.Name
	record, want := d.Next.Machines[name].Node, noderestriction.Forbidden(&m.Spec)
	if record == nil && len(want) == 0 {
		return core.Verdict{}
	}
	if record != nil && record.InSync && slices.Equal(record.Owned, want) {
		return core.Verdict{}
	}
	restores := record != nil && slices.Equal(record.Owned, want)
	if v := admit.CheckStart(d, admit.Request{Step: admit.Labels, Machine: name}); !restores && !v.Admitted() {
		return core.Verdictf("NodeUpdatePending", "the labels and taints of %s differ from Git; %s", name, v.Message)
	}
	why := diag.New("an update is queued")
	switch view := d.In.Kubernetes; {
	case d.In.Deferred[name] != "":
		why = diag.New(d.In.Deferred[name])
	case view != nil && view.Problem != "":
		why = diag.New("Ichor cannot reach the Kubernetes API: " + view.Problem)
	case view != nil && view.Nodes[name].UID == "":
		why = diag.New(cmp.Or(view.Doubts[name], "its kubelet has not registered the Node"))
	case trial.WouldStrand(d.Next.Trial, name):
		why = diag.Newf("%s, but %s", why, d.Next.Trial.Stranding.Message)
	case len(trial.Holding(d.Next.Trial)) > 0:
		why = diag.Newf("%s, and a taint that evicts pods waits for the workloads of %s", why, trial.Holding(d.Next.Trial)[0].Machine)
	}
	return core.Verdictf("NodeUpdatePending", "the labels and taints of %s differ from Git: %s", name, why)
}
