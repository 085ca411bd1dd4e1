package runop

import (
	"cmp"
	"reflect"
	"slices"
	"time"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Waiting is an operation that has not started.
type Waiting struct {
	Name string
	// Unseen is its file if the state has no record of it, and otherwise nil.
	Unseen *status.QueuedOperation

	digest string
	spec   schema.OperationSpec
}

// WaitingEquals returns the waiting operations that do the same as a draft, apart from those that a
// waiting cancel names. The state may be nil.
func WaitingEquals(draft *Draft, state *clusterstate.State, queued []status.QueuedOperation, now time.Time) (equal []Waiting) {
	waiting := slices.DeleteFunc(waitingOperations(state, queued), func(op Waiting) bool { return !now.Before(op.spec.ExpiresAt) })
	for _, op := range waiting {
		cancels := func(other Waiting) bool { return other.spec.Cancel != nil && other.spec.Cancel.Digest == op.digest }
		if doSame(op.spec, draft.Operation.Spec) && !slices.ContainsFunc(waiting, cancels) {
			equal = append(equal, op)
		}
	}
	return equal
}

func waitingOperations(state *clusterstate.State, queued []status.QueuedOperation) (waiting []Waiting) {
	state = cmp.Or(state, &clusterstate.State{})
	for _, op := range state.Operations {
		if op.Phase != clusterstate.OperationPending {
			continue
		}
		if spec, refusal := ops.SpecOf(op); refusal == nil {
			waiting = append(waiting, Waiting{Name: op.Name, digest: op.Digest, spec: spec})
		}
	}
	for _, op := range queued {
		digest := operation.Digest(op.Raw)
		listed := slices.ContainsFunc(waiting, func(other Waiting) bool { return other.digest == digest })
		if !listed && core.OperationOf(state, digest) == nil {
			waiting = append(waiting, Waiting{Name: op.Metadata.Name, Unseen: &op, digest: digest, spec: op.Spec})
		}
	}
	return waiting
}

// doSame reports whether two operations differ only in their times and reasons. One that names no
// state runs in any.
func doSame(a, b schema.OperationSpec) bool {
	a.CreatedAt = b.CreatedAt
	a.ExpiresAt = b.ExpiresAt
	a.Reason = b.Reason
	if a.StateID == "" || b.StateID == "" {
		a.StateID = b.StateID
	}
	return reflect.DeepEqual(a, b)
}
