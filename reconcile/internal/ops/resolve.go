package ops

import (
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/statefile"
)

// ResolveOperation determines the outcome of a signed operation's call.
func ResolveOperation(d *steps.Decision, intent statefile.Intent) steps.Outcome {
	op := core.OperationOf(d.Next, intent.Operation)
	var e steps.Outcome
	switch resolver := SignedResolvers[core.ActionKind(intent.Action)]; {
	case intent.Outcome == statefile.OutcomeRefused:
		e = steps.RefusedByMachine(intent)
	case op == nil:
		e = steps.Waiting("the operation that requested it is not in the state")
	case core.StopsCluster(d.Next, core.ActionKind(intent.Action), intent.Operation):
		e = resolveClusterShutdown(d.In, d.Next, intent)
	case resolver == nil:
		e = steps.Waiting("another version of Ichor started it and must finish it")
	default:
		e = resolver(Situation{Decision: d, Op: op}, intent)
	}
	if op == nil {
		return e
	}
	switch {
	case e.Result == steps.ResolveWait:
		op.Message = e.Message
	case e.Result == steps.ResolveNoEffect && intent.Outcome == statefile.OutcomeRefused && op.Sent[intent.Action] > 0:
		op.Sent[intent.Action]-- // The call never started.
	}
	if e.Failure != "" {
		op.FailureReason = e.Failure
	}
	return e
}
