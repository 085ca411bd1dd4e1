package reconcile

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/noderestriction"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// A worker may not set its own taints or certain labels, so Ichor sets them. Ownership is recorded
// in the state and not on the Node, where the worker could forge it to have a taint removed.

// nodeUpdater is the optional part of Kubernetes that does so; *kube.Client implements it.
type nodeUpdater interface {
	UpdateNode(ctx context.Context, node kube.Node, set, remove []string) error
}

// mostNodeUpdates bounds the length of one pass.
const mostNodeUpdates = 100

// updateNodes plans an update for each worker whose Node differs from Git. It runs only when
// nothing else is due, so a controller that reverts the updates cannot starve a rollout.
func (d *decision) updateNodes() {
	if d.next.Lock != nil {
		return
	}
	for _, m := range d.in.Cluster.Machines {
		name := m.Metadata.Name
		memory, want := d.next.Machines[name], noderestriction.Forbidden(&m.Spec)
		if len(want) == 0 && memory.Node == nil || !d.eligible(name) {
			continue
		}
		view := d.in.Kubernetes
		if d.in.RequestKubernetes(); view == nil || view.Problem != "" || len(d.plan.Actions) == mostNodeUpdates {
			return
		}
		node, registered := view.Nodes[name]
		if !registered {
			continue
		}
		if action := updateNode(name, memory, node, want); action != nil && d.in.Deferred[name] == "" {
			d.plan.Actions, d.plan.Busy = append(d.plan.Actions, *action), true
		}
	}
}

// updateNode records what Ichor owns on the Node, and returns the update that it needs, if any.
func updateNode(name string, memory *statefile.MachineState, node kube.Node, want []string) *Action {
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
	memory.Node = &statefile.NodeMetadata{Owned: slices.Concat(want, remove), InSync: !missing && len(remove) == 0}
	if memory.Node.InSync {
		if len(want) == 0 {
			memory.Node = nil
		}
		return nil
	}
	why := fmt.Sprintf("update the labels and taints of %s through the Kubernetes API", name)
	if len(want) > 0 {
		why += "; set " + strings.Join(want, ", ")
	}
	if len(remove) > 0 {
		why += "; remove " + strings.Join(remove, ", ")
	}
	return &Action{Kind: ActUpdateNode, Machine: name, Node: node.Name, NodeUID: node.UID, Set: want, Remove: remove, Why: why}
}

// nodeUpdatePending is the status of a worker whose Node has not shown its labels and taints.
func (d *decision) nodeUpdatePending(m *schema.TalosMachine) verdict {
	name := m.Metadata.Name
	record, want := d.next.Machines[name].Node, noderestriction.Forbidden(&m.Spec)
	if record == nil && len(want) == 0 || record != nil && record.InSync && slices.Equal(record.Owned, want) {
		return verdict{}
	}
	why := "an update is queued"
	switch view := d.in.Kubernetes; {
	case d.in.Deferred[name] != "":
		why = d.in.Deferred[name]
	case view != nil && view.Problem != "":
		why = "the agent cannot reach the Kubernetes API: " + view.Problem
	case view != nil && view.Nodes[name].UID == "":
		why = cmp.Or(view.Doubts[name], "its kubelet has not registered the Node")
	}
	return verdict{"NodeUpdatePending", fmt.Sprintf("the labels and taints of %s differ from Git: %s", name, why)}
}
