package ops

import (
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/statefile"
)

// ResolveOperation determines the outcome of a signed operation's call.
func ResolveOperation(in *core.Input, next *statefile.State, intent statefile.Intent, etcd core.EtcdView) (steps.Resolution, string) {
	op := core.OperationOf(next, intent.Operation)
	var e steps.Outcome
	switch resolver := SignedResolvers[core.ActionKind(intent.Action)]; {
	case intent.Outcome == statefile.OutcomeRefused:
		e = steps.RefusedByMachine(intent)
	case op == nil:
		return steps.ResolveWait, "the operation that requested it is not in the state"
	case core.StopsCluster(next, core.ActionKind(intent.Action), intent.Operation):
		e = resolveClusterShutdown(in, next, intent)
	case resolver == nil:
		e = steps.Waiting("another version of Ichor started it and must finish it")
	default:
		e = resolver(Situation{Decision: &steps.Decision{In: in, Next: next, Etcd: etcd}, Op: op}, intent)
	}
	if op == nil {
		return e.Result, e.Message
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
	return e.Result, e.Message
}
