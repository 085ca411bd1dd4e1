package ops

import (
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

const ObserveMode = "the cluster is in observe mode"

// ChangesNothing reports whether an operation may run in observe mode.
func ChangesNothing(kind schema.OperationKind) bool {
	return kind == schema.OperationEtcdBackup || kind == schema.OperationPause || kind == schema.OperationCancel
}

// PauseChanges pauses the operations that observe mode interrupts, so that none continues without a
// signature when the mode ends.
func PauseChanges(d *steps.Decision) {
	for _, op := range d.Next.Operations {
		if op.Phase == clusterstate.OperationRunning && !ChangesNothing(schema.OperationKind(op.Kind)) {
			Pause(d, op, diag.New(ObserveMode).With(remedy.Edit("remove spec.mode").Then(remedy.Resume)))
		}
	}
}
