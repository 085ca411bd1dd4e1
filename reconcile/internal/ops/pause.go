package ops

import (
	"fmt"
	"slices"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// changedNothing reports whether an operation has left every machine as it found it. Snapshots do
// not count, and neither does a drain whose cordon was removed again.
func changedNothing(op *statefile.OperationState) bool {
	if e := op.Evacuation; op.Marked || e != nil && e.Cordoned && !e.Lifted {
		return false
	}
	if sentCalls(op) {
		return false
	}
	// The calls of these steps may be repeated after a resume, so Sent forgets them at a pause.
	return !slices.ContainsFunc(op.Steps, func(step statefile.OperationStep) bool {
		return slices.Contains([]string{stepRestart, stepDefragment, stepForfeit, stepLeave, StepDelete}, step.Name)
	})
}

// sentCalls reports whether an operation has sent a call that changes a machine.
func sentCalls(op *statefile.OperationState) bool {
	for call, times := range op.Sent {
		if times > 0 && call != stepRequested && !core.Idempotent(core.ActionKind(call)) {
			return true
		}
	}
	return false
}

// blocksOthers reports whether a running or paused operation holds up those that need the cluster
// lock.
func blocksOthers(op *statefile.OperationState) bool {
	switch schema.OperationKind(op.Kind) {
	case schema.OperationEtcdBackup, schema.OperationAdopt, schema.OperationAdoptCluster:
		return false
	case schema.OperationCARotation:
		if op.Phase == statefile.OperationPaused {
			return false // heldByRotation lets only repairs through.
		}
	}
	// A failed upgrade has its own guards, and its remedy is another operation.
	return !op.Unchanged && (op.Action != schema.ActionUpgrade || op.Phase != statefile.OperationPaused) && !atGates(op)
}

// operationArgs returns the arguments that identify an operation to run-op resume and cancel.
func operationArgs(c core.Cluster, op *statefile.OperationState) string {
	return fmt.Sprintf("%s --cluster %s --digest %s", op.Name, c.Name(), op.Digest)
}

func resumeCommand(c core.Cluster, op *statefile.OperationState) string {
	return fmt.Sprintf("ichor run-op resume %s --pause %d", operationArgs(c, op), op.Pause)
}
