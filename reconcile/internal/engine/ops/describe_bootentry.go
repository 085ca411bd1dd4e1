package ops

import (
	"slices"

	"ichor.maesh.dev/reconcile/internal/engine/core"
	"ichor.maesh.dev/schema"
)

// endingBoot are the node actions after which the machine starts its default boot entry. An upgrade has a check of its own.
var endingBoot = []string{schema.ActionReboot, schema.ActionShutdown, schema.ActionEtcdRejoin, schema.ActionRemove, schema.ActionReclaim}

// bootEntries warns of each machine whose next boot, which the operation causes, may start a broken system.
func (d *description) bootEntries() {
	if d.state == nil {
		return
	}
	for _, m := range d.cluster.Machines {
		memory := d.state.Machines[m.Metadata.Name]
		if memory == nil || !d.endsBootOf(m) {
			continue
		}
		if doubt := core.FindCondition(memory, core.ConditionBootEntryUnknown); doubt != nil {
			d.warn("%s: %s", m.Metadata.Name, doubt.Diagnose())
		}
	}
}

func (d *description) endsBootOf(m *schema.TalosMachine) bool {
	switch d.spec.Kind {
	case schema.OperationShutdown:
		return true
	case schema.OperationEtcdRestore:
		return core.IsControlPlane(m)
	case schema.OperationNode:
		return d.spec.Node.MachineRef.Name == m.Metadata.Name && slices.Contains(endingBoot, d.spec.Node.Action)
	}
	return false
}
