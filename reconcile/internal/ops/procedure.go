package ops

import (
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// Situation is everything that a procedure decides from: the decision under way, and the operation that it carries out.
type Situation struct {
	*steps.Decision
	// Op is the operation's entry in the next state: what a procedure changes there is stored before its action is begun.
	Op   *statefile.OperationState
	Spec schema.OperationSpec
}

// move is what a procedure does next: exactly one of act, wait, later, done, pause and rest is set.
type move struct {
	// Step names the step that it belongs to, for the state and the status.
	Step string
	// act is the next call. Its Operation and Lock are filled in by the engine.
	act *core.Action
	// Wait says what is waited for.
	Wait string
	// later says what is waited for by an operation that has done nothing yet: it gives the lock back and its turn comes anew.
	later string
	// Done is the sentence of an operation that is complete, or that was turned round by a cancel where cancelled says so.
	Done      string
	cancelled bool
	// Pause says why it can't go on: nothing is retried until a signed resume.
	Pause string
	// rest is the sentence of a machine that is off: the lock is given back, and the operation completes when it is back.
	rest string
	// needKubernetes asks for a look at the Kubernetes API and another decision in the same pass, where Input.Kubernetes is nil.
	needKubernetes bool
}

// Procedure is what one kind of operation, or one action on a machine, does step by step.
type Procedure struct {
	// check says why it can't start now: a sentence that names the thing, the number and the way out; empty when it can. What
	// only waits (Transitioning, a lock) is not a refusal but wait.
	check func(Situation) (refuse, wait string)
	// next decides the next move. It is called again and again until it says done or pause, by this process or the next one, and
	// rests on the state and the machines alone.
	next func(Situation) move
	// describe writes the plan that is shown before signing.
	describe func(*description)
	// lock says whether the cluster lock is held from start to end.
	lock bool
}
