package ops

import (
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// ResolveOperation determines the outcome of a signed operation's call.
func ResolveOperation(d *steps.Decision, intent clusterstate.Intent) steps.Outcome {
	op := core.OperationOf(d.Next, intent.Operation)
	var e steps.Outcome
	switch resolver := SignedResolvers[core.ActionKind(intent.Action)]; {
	case intent.Outcome == clusterstate.OutcomeRefused:
		e = steps.RefusedByMachine(intent)
	case op == nil:
		e = steps.Waiting(diag.New("the operation that requested it is not in the state"))
	case core.StopsCluster(d.Next, core.ActionKind(intent.Action), intent.Operation):
		e = resolveClusterShutdown(d.In, d.Next, intent)
	case resolver == nil:
		e = steps.Waiting(diag.New("another version of Ichor started it and must finish it"))
	default:
		e = resolver(Situation{Decision: d, Op: op}, intent)
	}
	if op == nil {
		return e
	}
	switch {
	case e.Result == steps.ResolveWait:
		op.Message = e.Message
	case e.Result == steps.ResolveNoEffect && intent.Outcome == clusterstate.OutcomeRefused && op.Sent[intent.Action] > 0:
		op.Sent[intent.Action]-- // The call never started.
	}
	if e.Failure != diag.None {
		op.Failure = e.Failure
	}
	if e.Result != steps.ResolveWait {
		restartStep(d, op, intent)
	}
	return e
}

// restartStep keeps the absence of an agent out of a step's timeout. The step may have begun long
// before its call was sent, or was found not to have been.
func restartStep(d *steps.Decision, op *clusterstate.OperationState, intent clusterstate.Intent) {
	switch core.ActionKind(intent.Action) {
	case core.ActReboot, core.ActShutdown, core.ActRestartService, core.ActReset:
		inherited := intent.Withdrawn && intent.Writer.Epoch != d.Next.Writer.Epoch
		if inherited || intent.Outcome != clusterstate.OutcomeRefused && intent.At.Sub(op.StepSince) > d.In.Timing.Patience {
			op.StepSince = OperationTime(d)
		}
	}
}
