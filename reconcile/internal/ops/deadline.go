package ops

import (
	"time"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/statefile"
)

// Deadline returns when the step of a running node operation times out, for display. It is zero for other steps.
func Deadline(in *core.Input, op *statefile.OperationState) time.Time {
	switch op.Step {
	case stepDrain:
		if e := op.Evacuation; e != nil {
			return e.Since.Add(in.Cluster.Object.Spec.Rollout.Drain.Limit())
		}
	case stepHeld:
		return op.StepSince.Add(in.Timing.Patience)
	case stepRestart:
		return op.StepSince.Add(in.Timing.ComeBack)
	case StepRebooted, stepRejoin, stepShutdown:
		return op.StepSince.Add(in.Timing.Return)
	}
	return time.Time{}
}
