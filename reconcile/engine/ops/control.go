package ops

import (
	"cmp"
	"fmt"
	"time"

	"ichor.maesh.dev/kube/drain"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// NamedOperation returns the accepted operation that a pause, resume or cancel names, or nil.
func NamedOperation(s *clusterstate.State, spec schema.OperationSpec) *clusterstate.OperationState {
	name, digest := spec.Controlled()
	if op := core.AcceptedOperation(s, digest); op != nil && op.Name == name {
		return op
	}
	return nil
}

// CheckControl validates a pause, resume or cancel against the current state. It refuses, never waits.
func CheckControl(d *steps.Decision, spec schema.OperationSpec) *operation.Refusal {
	no := func(reason operation.Reason, format string, args ...any) *operation.Refusal {
		return &operation.Refusal{Reason: reason, Message: fmt.Sprintf(format, args...)}
	}
	op := NamedOperation(d.Next, spec)
	switch {
	case op == nil:
		return no(refusedOperationUnknown, "%s has no accepted operation %s with that digest", d.In.Cluster.Name(), spec.TargetName())
	case IsControl(schema.OperationKind(op.Kind)):
		return no(refusedOperationUnknown, "%s is a %s operation, which cannot be resumed or cancelled", op.Name, op.Kind)
	case op.Phase.Over():
		return no(refusedIsOver, "%s is already %s", op.Name, op.Phase)
	}
	if spec.Pause != nil {
		return MayNotPause(op)
	}
	if r := spec.Resume; r != nil {
		switch {
		case op.Phase != clusterstate.OperationPaused:
			return no(refusedNotPaused, "%s is %s; only a paused operation can be resumed", op.Name, op.Phase)
		case op.Pause != r.Pause:
			return no(refusedOtherPause, "%s is at pause %d, but this resume is for pause %d",
				op.Name, op.Pause, r.Pause)
		}
		return nil
	}
	if _, why := Cancellation(d.Next, op); why != "" {
		return no(refusedIsRunning, "%s", why)
	}
	return nil
}

// beingCancelled keeps an operation from its first call while a cancel takes effect.
func beingCancelled(s *clusterstate.State, op *clusterstate.OperationState) string {
	for _, other := range s.Operations {
		if other.Kind != string(schema.OperationCancel) || other.Phase.Over() {
			continue
		}
		if spec, refusal := SpecOf(other); refusal == nil && NamedOperation(s, spec) == op {
			return "being cancelled by " + other.Name
		}
	}
	return ""
}

// AwaitsCancel reports whether a running operation makes no call, because a cancel is about to end it.
func AwaitsCancel(s *clusterstate.State, op *clusterstate.OperationState) bool {
	return beforeFirstCall(op) && beingCancelled(s, op) != ""
}

// Cancellation describes what cancelling an unfinished operation does, or why it is refused.
func Cancellation(state *clusterstate.State, op *clusterstate.OperationState) (effect, refusal string) {
	if own := procedureOf(op).cancellable; own != nil {
		if effect, refusal = own(state, op); effect != "" || refusal != "" {
			return effect, refusal
		}
	}
	switch {
	case op.Phase == clusterstate.OperationPending:
		return fmt.Sprintf("%s (%s) is cancelled before it starts", op.Name, About(op)), ""
	case op.Phase == clusterstate.OperationPaused:
		return fmt.Sprintf("%s (%s) is cancelled at %s; completed steps are not undone", op.Name, About(op), StepOf(op)), ""
	case atGates(op):
		return fmt.Sprintf("%s (%s) stops waiting for the health gates, and any Longhorn eviction is undone", op.Name, About(op)), ""
	case beforeFirstCall(op):
		return fmt.Sprintf("%s (%s) is cancelled before it changes a machine, and any cordon is removed", op.Name, About(op)), ""
	case op.Phase == clusterstate.OperationShutDown:
		return "", fmt.Sprintf("%s cannot be cancelled: %s is already shut down, and the operation completes when it is back", op.Name, op.Target)
	}
	return "", fmt.Sprintf("%s is running (%s), and can no longer be cancelled unless it pauses",
		op.Name, cmp.Or(clusterstate.StepName(op.Step), "starting"))
}

// Controls reports whether a pause and a cancel of the operation would be accepted now.
func Controls(state *clusterstate.State, op *clusterstate.OperationState) (pausable, cancellable bool) {
	if op.Phase.Over() || IsControl(schema.OperationKind(op.Kind)) {
		return false, false
	}
	_, refusal := Cancellation(state, op)
	return MayNotPause(op) == nil, refusal == ""
}

// controlWaits returns why a resume must wait for the cluster lock, or diag.None.
func controlWaits(d *steps.Decision, spec schema.OperationSpec) diag.Message {
	op := NamedOperation(d.Next, spec)
	if spec.Resume == nil || op == nil || !activity.Disruptive(op) {
		return diag.None
	}
	why, queued := WaitsFor(d.Next, op)
	if queued {
		d.In.QueueOperation(op.Name) // Otherwise a long rollout keeps the lock until the resume expires.
	}
	return why
}

// Control executes a pause, resume or cancel.
func Control(d *steps.Decision, op *clusterstate.OperationState, spec schema.OperationSpec) {
	if spec.Pause != nil {
		awaitPause(d, op, spec)
		return
	}
	if refusal := CheckControl(d, spec); refusal != nil {
		RefuseAccepted(d, op, refusal.Reason, diag.New(refusal.Message))
		return
	}
	other := NamedOperation(d.Next, spec)
	if spec.Cancel != nil && other.Marked {
		other.Cancelling = true
		if other.Phase == clusterstate.OperationPaused {
			GoesOn(other, OperationTime(d))
		}
		other.Message = diag.Newf("being cancelled by %s", op.Name)
		Finish(d, op, clusterstate.OperationCompleted, diag.Newf("%s is being cancelled; its status shows the progress", other.Name))
		return
	}
	if spec.Cancel != nil {
		Finish(d, other, clusterstate.OperationCancelled, diag.Newf("cancelled by %s", op.Name))
		if drain.CordonPending(other.Evacuation) { // A foreground run waits only for the cordons in this list.
			d.Next.Cordons = append(d.Next.Cordons, clusterstate.LeftCordon{Machine: other.Target, Evacuation: *other.Evacuation})
			other.Evacuation = nil
		}
		Finish(d, op, clusterstate.OperationCompleted, diag.Newf("cancelled %s", other.Name))
		return
	}
	if why := cmp.Or(cannotVerify(d), controlWaits(d, spec)); why != diag.None {
		op.Message = why
		return
	}
	if _, refusal := verify(d, other, OperationTime(d)); refusal != nil {
		RefuseAccepted(d, op, refusal.Reason, diag.Newf("cannot resume %s: %s", other.Name, refusal.Message))
		return
	}
	MarkAuthorized(d, other)
	if activity.Disruptive(other) && !takeLock(d, other) {
		return
	}
	GoesOn(other, OperationTime(d))
	other.Message = diag.Newf("resumed by %s after pause %d", op.Name, other.Pause)
	Finish(d, op, clusterstate.OperationCompleted, diag.Newf("resumed %s after pause %d", other.Name, other.Pause))
}

// GoesOn resumes a paused operation. Its drain and drain timeout restart, as pods may be back.
func GoesOn(op *clusterstate.OperationState, now time.Time) {
	op.Phase = clusterstate.OperationRunning
	op.Failure = diag.None
	op.StepSince = now
	op.Unchanged = false
	if e := op.Evacuation; e != nil && !endedBoot(op) {
		e.Since, e.Drained, e.Undrained, e.Skipped = now, false, diag.None, diag.None
	}
}
