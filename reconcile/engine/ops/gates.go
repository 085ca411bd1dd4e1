package ops

import (
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// stepGates is the wait for the health gates. In it, an operation does not hold the cluster lock,
// so it holds up nothing and can be cancelled.
const stepGates = "gates"

func atGates(op *clusterstate.OperationState) bool {
	return op.Phase == clusterstate.OperationRunning && op.Step == stepGates
}

// gateRequest describes a node operation to the health gates.
func (s Situation) gateRequest() steps.GateRequest {
	r := steps.GateRequest{Operation: s.Op.Digest, Skip: s.Spec.Node.SkipGates, SkipDrain: s.Spec.Node.SkipDrain}
	switch s.Spec.Node.Action {
	case schema.ActionShutdown:
		r.Purpose = steps.ForShutdown
	case schema.ActionRemove:
		r.Purpose = steps.ForRemoval
	case schema.ActionEtcdRejoin:
		r.Purpose = steps.ForWipe
	}
	return r
}
