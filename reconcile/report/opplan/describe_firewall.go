package opplan

import (
	"slices"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/readout"
)

// endingConnections are the node actions after which a machine has to connect to its peers again.
var endingConnections = []string{schema.ActionReboot, schema.ActionShutdown, schema.ActionUpgrade}

// closedPorts warns of a firewall that may keep a control plane from its peers after its next boot.
func (d *description) closedPorts() {
	if d.state == nil || !d.disconnectsControlPlane() {
		return
	}
	for _, m := range d.cluster.Machines {
		memory := d.state.Machines[m.Metadata.Name]
		if memory == nil || !core.IsControlPlane(m) {
			continue
		}
		if closed := readout.Find(memory, core.ConditionPortClosed); closed != nil {
			d.warn("connections that work now may fail after the next boot; %s: %s", m.Metadata.Name, closed.Message)
			return // Control planes usually share their firewall, and the status lists the others.
		}
	}
}

func (d *description) disconnectsControlPlane() bool {
	if d.spec.Kind != schema.OperationNode {
		return d.spec.Kind == schema.OperationShutdown
	}
	target := d.cluster.Machine(d.spec.Node.MachineRef.Name)
	return target != nil && core.IsControlPlane(target) && slices.Contains(endingConnections, d.spec.Node.Action)
}
