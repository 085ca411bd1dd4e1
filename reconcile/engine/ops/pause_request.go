package ops

import (
	"cmp"
	"fmt"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// A signed pause stays Running until the operation that it names has stopped. That operation
// watches for it, and stops at a safe step: before its first call, in place of a call that starts
// the next change, or wherever its Procedure.pausable says.

const (
	refusedNotRunning operation.Reason = "NotRunning"
	refusedPastMarker operation.Reason = "PastMarker"
)

// MayNotPause returns why an unfinished operation cannot be paused, or nil.
func MayNotPause(op *clusterstate.OperationState) *operation.Refusal {
	switch {
	case op.Phase == clusterstate.OperationPending:
		return &operation.Refusal{Reason: refusedNotRunning, Message: op.Name + " has not started; cancel it instead"}
	case op.Phase != clusterstate.OperationRunning:
		return &operation.Refusal{Reason: refusedNotRunning, Message: fmt.Sprintf("%s is %s, and only a running operation can be paused", op.Name, op.Phase)}
	case pastMarker(op):
		return &operation.Refusal{Reason: refusedPastMarker, Message: fmt.Sprintf("the restore %s has written its marker, and stopping it halfway could leave "+
			"the cluster without etcd; let it finish, or cancel it", op.Name)}
	}
	return nil
}

// pastMarker reports whether a restore may have written its marker. The state counts that write
// before it happens, and sets Marked only afterwards.
func pastMarker(op *clusterstate.OperationState) bool { return op.Marked || op.Sent[SentRestore] > 0 }

func always(Situation) bool { return true }

// pauseRequest returns the accepted pause that names a running operation, or nil.
func pauseRequest(d *steps.Decision, op *clusterstate.OperationState) *clusterstate.OperationState {
	if MayNotPause(op) != nil {
		return nil
	}
	for _, request := range d.Next.Operations {
		if request.Kind != string(schema.OperationPause) || request.Phase != clusterstate.OperationPending && request.Phase != clusterstate.OperationRunning {
			continue
		}
		if spec, refusal := SpecOf(request); refusal == nil && NamedOperation(d.Next, spec) == op {
			return request
		}
	}
	return nil
}

// nextUnlessPaused returns the procedure's next move, or one that leads to a pause: a signed
// one, that of a node operation that has failed, or that of a rotation for a cluster shutdown.
func (s Situation) nextUnlessPaused(proc Procedure) move {
	request := pauseRequest(s.Decision, s.Op)
	shutdown := core.QueuedShutdown(s.Next)
	switch {
	case s.Op.Failure != diag.None && s.Spec.Node != nil:
		return s.failing(s.Spec.Node.MachineRef.Name)
	case shutdown != nil && s.Op.Failure == diag.None && s.Spec.Kind == schema.OperationCARotation && betweenMachines(s):
		return s.fail(s.Op.Target, diag.Newf("it gave way to the cluster shutdown %s", shutdown.Name).With(remedy.Resume))
	case request == nil || s.Op.Failure != diag.None:
		return proc.next(s)
	case proc.pausable != nil && !proc.pausable(s):
		return proc.next(s)
	case proc.pausable == nil && SentCalls(s.Op):
		if m := proc.next(s); m.act == nil || m.act.Kind == core.ActUncordon || m.act.Kind == core.ActConfirm {
			return m // It finishes the change in progress.
		}
	}
	if !request.Once {
		return move{Wait: diag.New("pausing, as requested by " + request.Name)}
	}
	return s.fail(s.Op.Target, diag.Newf("paused by %s", request.Name).With(remedy.Resume))
}

// awaitPause completes a pause once the operation that it names has stopped.
func awaitPause(d *steps.Decision, op *clusterstate.OperationState, spec schema.OperationSpec) {
	other := NamedOperation(d.Next, spec)
	if other != nil && other.Phase == clusterstate.OperationPaused {
		Finish(d, op, clusterstate.OperationCompleted, diag.Newf("%s is paused at %s", other.Name, StepOf(other)))
	} else if refusal := CheckControl(d, spec); refusal != nil {
		RefuseAccepted(d, op, refusal.Reason, diag.New(refusal.Message))
	} else {
		op.Message = diag.Newf("waiting for %s to reach a safe step (%s)", other.Name, cmp.Or(clusterstate.StepName(other.Step), "starting"))
	}
}
