package ops

import (
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/statefile/clusterstate"
)

// An operation's checks name what removes the cause. What else that takes depends on its phase.

// withControls completes the remedies of a paused operation, which holds other work until it is resumed or cancelled.
func withControls(s *clusterstate.State, op *clusterstate.OperationState, why diag.Message) diag.Message {
	_, cancellable := Controls(s, op)
	if len(why.Remedies()) == 0 {
		why = why.With(remedy.Do("fix the cause"))
	}
	why = why.Map(func(r remedy.Remedy) remedy.Remedy {
		switch {
		case r.Runs("ichor", "operation"), r.Runs("ichor", "restore", "--recover-cluster"):
			return r
		case r.Signs() && cancellable:
			r.Steps = remedy.Cancel.Then(r).Steps
			return r
		}
		return r.Then(remedy.Resume)
	})
	cancels := func(r remedy.Remedy) bool { return r.Runs("ichor", "operation", "cancel") && r.Condition == "" }
	if cancellable && !slices.ContainsFunc(why.Remedies(), cancels) {
		why = why.With(remedy.Cancel)
	}
	return named(s, op, why)
}

// named puts the names of an operation and its cluster into the remedies.
func named(s *clusterstate.State, op *clusterstate.OperationState, why diag.Message) diag.Message {
	return why.Map(func(r remedy.Remedy) remedy.Remedy {
		return r.Bind(remedy.Operation, op.Name).Bind(remedy.Cluster, s.Cluster.Name)
	})
}

// WithoutControls is for an operation that is not signed yet, or has ended.
func WithoutControls(why diag.Message) diag.Message {
	return why.Map(func(r remedy.Remedy) remedy.Remedy { return r.Without(remedy.Operation) })
}

// signAgain is for an operation that cannot continue as it was signed.
var signAgain = remedy.Cancel.Then(remedy.Do("create a new operation"))
