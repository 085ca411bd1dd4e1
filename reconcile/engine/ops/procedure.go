package ops

import (
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Situation is a procedure's input: the decision in progress and the operation.
type Situation struct {
	*steps.Decision
	// Op is the record in the next state. Changes to it are stored before the action starts.
	Op   *clusterstate.OperationState
	Spec schema.OperationSpec
}

// move is a procedure's next step. Set one of act, Wait, later, Done, Pause, rest, needKubernetes.
type move struct {
	// Step is the step's name in the state and the status.
	Step string
	// act is the next call. ApplyMove sets its Operation and Lock.
	act *core.Action
	// more are calls to other machines that may follow act in the same pass.
	more []core.Action
	// Wait describes what the operation is waiting for.
	Wait diag.Message
	// later is like Wait, but releases the lock and requeues an operation that has done nothing.
	later diag.Message
	// Done is the final message. cancelled ends the operation as Cancelled.
	Done      diag.Message
	cancelled bool
	// Pause is why the operation cannot continue. Nothing is retried until a signed resume.
	Pause diag.Message
	// rest is the message while the machine is off. The operation awaits it without the lock.
	rest diag.Message
	// needKubernetes repeats the decision in the same pass with Input.Kubernetes set.
	needKubernetes bool
}

// Procedure implements one operation kind or node action.
type Procedure struct {
	// decline, if set, returns why there is nothing to do. The operation is then refused instead of
	// paused, because a resume would apply it to a situation that its signer has not seen.
	decline func(Situation) diag.Message
	// Check returns why the operation cannot start, naming the object, values and remedy. Temporary
	// causes, such as a control plane replacement, are returned as wait.
	Check func(Situation) (refuse, wait diag.Message)
	// next is called until it returns Done or Pause. It must depend only on the state and the
	// machines, because another process may take over.
	next func(Situation) move
	// late, if set, returns the final message of a paused operation whose machine has succeeded
	// after a timeout, or "". It makes no call, so it needs no resume.
	late func(Situation) diag.Message
	// obsolete, if set, returns why a paused operation can no longer be resumed, or diag.None.
	obsolete func(Situation) diag.Message
	// lock is set if the operation holds the cluster lock throughout. It comes from package activity.
	lock bool
	// pausable, if set, reports whether a signed pause may stop the operation now. The default is
	// in pause_request.go.
	pausable func(Situation) bool
	// cancellable, if set, describes what a cancel does or why it is refused. If it returns neither,
	// the default in control.go applies.
	cancellable func(*clusterstate.State, *clusterstate.OperationState) (effect, refusal string)
	// exclusive replaces the rest of the decision while the activity table admits nothing else.
	exclusive func(*steps.Decision, *clusterstate.OperationState)
}
