package ops

import (
	"maps"
	"slices"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/contract"
	"ichor.maesh.dev/validate/reuse"
)

// Disruptions returns the most that an operation may do to the machines. Its signature fixes that,
// so the result does not depend on what is observed later.
func Disruptions(c core.Cluster, s *clusterstate.State, op *clusterstate.OperationState, spec schema.OperationSpec) (list []contract.Disruption) {
	add := func(kind contract.Kind, machines ...string) {
		for _, name := range machines {
			list = append(list, contract.Disruption{Kind: kind, Machine: name, Operation: op.Digest})
		}
	}
	switch spec.Kind {
	case schema.OperationEtcdRestore:
		add(contract.Restore, "")
		add(contract.Wipe, slices.Sorted(maps.Keys(spec.EtcdRestore.ControlPlanes))...)
	case schema.OperationShutdown:
		add(contract.Shutdown, slices.Sorted(maps.Keys(core.ShutdownMachines(c, s)))...)
	case schema.OperationNode:
		switch name := spec.Node.MachineRef.Name; spec.Node.Action {
		case schema.ActionReboot:
			add(contract.Reboot, name)
		case schema.ActionShutdown:
			add(contract.Shutdown, name)
		case schema.ActionUpgrade:
			add(contract.Install, name)
			add(contract.Reboot, name)
		case schema.ActionRemove, schema.ActionReclaim, schema.ActionEtcdRejoin:
			if !spec.Node.Gone {
				add(contract.Wipe, name)
			}
		}
	}
	return list
}

// Modelled reports whether a forecast can follow an operation's calls. It assumes that others succeed.
func Modelled(op *clusterstate.OperationState) bool {
	kind := schema.OperationKind(op.Kind)
	return IsControl(kind) || slices.Contains([]string{schema.ActionReboot, schema.ActionUpgrade, schema.ActionRetry}, op.Action) ||
		slices.Contains([]schema.OperationKind{schema.OperationAdopt, schema.OperationAdoptCluster, schema.OperationBootstrap}, kind)
}

// AssumeCompleted changes a forecast's state as if a running operation had succeeded.
func AssumeCompleted(s *clusterstate.State, op *clusterstate.OperationState) {
	op.Phase, op.FinishedAt, op.Evacuation, op.Shutdown = clusterstate.OperationCompleted, op.StartedAt, nil, nil
	core.ReleaseLock(s, core.OperationLock(op.Digest))
	if core.AwaitsCall(s, op) {
		s.DropIntent(s.LoneIntent().Machine)
	}
	if op.Kind == string(schema.OperationCARotation) {
		s.Rotation = nil
	}
	if memory := s.Machines[op.Target]; memory != nil && op.Action == schema.ActionRemove {
		reuse.RecordRemoval(memory, op.StartedAt)
	}
}
