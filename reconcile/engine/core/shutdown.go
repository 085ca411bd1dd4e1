package core

import (
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// IsClusterShutdown reports whether an operation shuts down the whole cluster.
func IsClusterShutdown(op *clusterstate.OperationState) bool {
	return op.Kind == string(schema.OperationShutdown)
}

// QueuedShutdown returns a cluster shutdown that this writer has verified, and that awaits its turn, or nil.
func QueuedShutdown(s *clusterstate.State) *clusterstate.OperationState {
	return FindOperation(s, func(op *clusterstate.OperationState) bool {
		return IsClusterShutdown(op) && op.Phase == clusterstate.OperationPending && op.JudgedEpoch == s.Writer.Epoch
	})
}

// ShuttingDown returns the cluster shutdown that suspends all other changes, or nil. A paused one does
// so once it has stopped a machine.
func ShuttingDown(s *clusterstate.State) *clusterstate.OperationState {
	return FindOperation(s, func(op *clusterstate.OperationState) bool {
		begun := op.Phase == clusterstate.OperationRunning || op.Phase == clusterstate.OperationShutDown || op.Phase == clusterstate.OperationPaused && !op.Unchanged
		return IsClusterShutdown(op) && begun
	})
}

// StopsCluster reports whether a call is part of a cluster shutdown.
func StopsCluster(s *clusterstate.State, kind ActionKind, operation string) bool {
	op := AcceptedOperation(s, operation)
	return kind == ActShutdown && op != nil && IsClusterShutdown(op)
}

// ShutdownMachines returns the UUIDs, by name, that a cluster shutdown must name: the approved
// machines, and any others that are still managed. The state may be nil.
func ShutdownMachines(c Cluster, s *clusterstate.State) map[string]string {
	machines := map[string]string{}
	if s != nil {
		for name, m := range s.Machines {
			if m.Managed && !m.Removed && m.UUID != "" {
				machines[name] = m.UUID
			}
		}
	}
	for _, m := range c.Machines {
		if m.Spec.Approved {
			machines[m.Metadata.Name] = m.Spec.UUID
		}
	}
	return machines
}
