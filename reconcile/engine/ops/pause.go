package ops

import (
	"slices"

	"ichor.maesh.dev/kube/drain"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// changedNothing reports whether an operation has left every machine as it found it. Snapshots do
// not count, and neither does a drain whose cordon was removed again.
func changedNothing(op *clusterstate.OperationState) bool {
	return !drain.CordonPending(op.Evacuation) && calledNoMachine(op)
}

// beforeFirstCall reports whether a running restore or node operation has at most drained its
// machine. An upgrade is left out, because its calls are in the upgrade's own record.
func beforeFirstCall(op *clusterstate.OperationState) bool {
	counted := op.Kind == string(schema.OperationEtcdRestore) || op.Kind == string(schema.OperationNode) && op.Action != schema.ActionUpgrade
	return counted && op.Phase == clusterstate.OperationRunning && calledNoMachine(op)
}

// calledNoMachine reports whether an operation has sent no call that changes a machine.
func calledNoMachine(op *clusterstate.OperationState) bool {
	if op.Marked || SentCalls(op) {
		return false
	}
	// The calls of these steps may be repeated after a resume, so Sent forgets them at a pause.
	return !slices.ContainsFunc(op.Steps, func(step clusterstate.OperationStep) bool {
		return slices.Contains([]string{stepRestart, stepDefragment, stepForfeit, stepLeave, StepDelete}, step.Name)
	})
}

// SentCalls reports whether an operation has sent a call that changes a machine.
func SentCalls(op *clusterstate.OperationState) bool {
	for call, times := range op.Sent {
		if times > 0 && call != stepRequested && !core.Idempotent(core.ActionKind(call)) {
			return true
		}
	}
	return false
}
