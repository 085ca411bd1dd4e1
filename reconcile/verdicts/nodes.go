package verdicts

import (
	"slices"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
)

const (
	conditionNodePressure    = "NodePressure"
	conditionNodesOutsideGit = "NodesOutsideGit"
)

// RecordNodes updates the conditions that come from the list of Nodes. Without it, they remain.
func RecordNodes(d *steps.Decision) {
	view := d.In.ListedNodes()
	if view == nil {
		return
	}
	outside := core.DescribeNodesOutsideGit(d.In, view)
	for name, memory := range d.Next.Machines {
		if pressure := view.Nodes[name].Pressure; len(pressure) > 0 && !memory.Removed {
			core.RaiseCondition(d.In, memory, conditionNodePressure, diag.New("the Node reports "+plural.Join(pressure, "and")+", so its kubelet evicts pods"))
		} else {
			memory.Conditions.Drop(conditionNodePressure)
		}
		// The control planes carry the conditions of the whole cluster.
		if outside != "" && slices.Contains(d.Wanted, name) {
			core.RaiseCondition(d.In, memory, conditionNodesOutsideGit, diag.New(outside))
		} else {
			memory.Conditions.Drop(conditionNodesOutsideGit)
		}
	}
}

// movedHint returns a message suffix for a machine that is not at its endpoint and seems to run elsewhere.
func movedHint(d *steps.Decision, m *schema.TalosMachine) diag.Message {
	name := m.Metadata.Name
	if _, responds := d.In.Observed(name); responds || d.In.Unidentified(name) {
		return diag.None
	}
	if d.Next.FlightOf(name).Machine() != "" {
		return diag.None // A reboot or a tried config explains the silence.
	}
	address := core.NewAddress(d.In, m)
	if address == "" {
		return diag.None
	}
	return diag.Newf("; its Node is Ready at %s", address).With(
		remedy.Edit("set spec.endpoint to that address").When("if it has moved"),
		remedy.Do("check the forwarding instead").When("behind NAT"),
	)
}
