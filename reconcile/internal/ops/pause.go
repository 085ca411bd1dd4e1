package ops

import (
	"slices"

	"ichor.maesh.dev/internal/drain"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/statefile"
)

// changedNothing reports whether an operation has left every machine as it found it. Snapshots do
// not count, and neither does a drain whose cordon was removed again.
func changedNothing(op *statefile.OperationState) bool {
	if op.Marked || drain.CordonPending(op.Evacuation) || sentCalls(op) {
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
