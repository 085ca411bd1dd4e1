package opplan

import (
	"slices"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
)

// endingBoot are the node actions after which the machine starts its default boot entry. An upgrade has a check of its own.
var endingBoot = []string{schema.ActionReboot, schema.ActionShutdown, schema.ActionEtcdRejoin, schema.ActionRemove, schema.ActionReclaim}

// bootEntries names each machine whose next boot, which the operation causes, may start a broken system.
func (d *description) bootEntries() {
	if d.state == nil {
		return
	}
	for _, m := range d.cluster.Machines {
		memory := d.state.Machines[m.Metadata.Name]
		if memory == nil || !d.endsBootOf(m) {
			continue
		}
		doubt := readout.Find(memory, core.ConditionBootEntryUnknown)
		switch {
		case doubt == nil:
		case ops.NeedsWorkingDefault(d.spec.Node):
			d.block("%s: %s", m.Metadata.Name, doubt.Message)
		default:
			d.warn("%s: %s", m.Metadata.Name, doubt.Message)
		}
	}
}

// overwrittenEntry blocks an upgrade whose install could overwrite the running system.
func (d *description) overwrittenEntry(name string, node schema.NodeOperation) {
	if node.BootEntryChecked {
		d.warn("if the running system is not the default boot entry of %s, the install overwrites it", name)
		return
	}
	if d.state == nil || d.state.Machines[name] == nil {
		return
	}
	memory := d.state.Machines[name]
	doubt := readout.Find(memory, core.ConditionBootEntryUnknown)
	if doubt == nil {
		return
	}
	replaceable := memory.DefaultEntry != nil && memory.DefaultEntry.Replaceable
	if replaceable && core.InstallerFindsRunningEntry(imagename.ReleaseOf(node.Image)) {
		d.warn("the install replaces the default boot entry of %s, and keeps the running system", name)
		return
	}
	d.block("%s", doubt.Message)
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
