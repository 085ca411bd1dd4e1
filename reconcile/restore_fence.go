package reconcile

import (
	"context"
	"fmt"
	"strconv"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/contract"
)

// restoreFence lets a restore do something only while its operation runs, holds the cluster lock, and this process is the state's writer with
// a young lease. The state is swapped for each effect, before the marker is.
type restoreFence struct {
	writer     *stateWriter
	shardLease gate.Lease
	digest     string
}

func (rd *restoreDriver) fence(r *restoration) restoreFence {
	return restoreFence{writer: rd.writer, shardLease: rd.lease, digest: r.order.Digest}
}

// Hold is for what only the marker changes by: the phases.
func (f restoreFence) Hold(ctx context.Context) error { return f.reserve(ctx, 0) }

// reserve is Hold that also records the revision that the restore raises etcd to.
func (f restoreFence) reserve(ctx context.Context, raised int64) error {
	return f.write(ctx, func(s *clusterstate.State, _ *clusterstate.OperationState) error {
		s.RaisedRevision = max(s.RaisedRevision, raised)
		return nil
	}, statefile.Event{Action: "RestoreStep", Operation: f.digest, Message: "the restore is starting its next step; see its marker"})
}

// Begin writes an intent into the state's audit, before the marker has it. With the first reset it ends the time in which a cancel is
// accepted: a cancel that was accepted before is what this very write finds.
func (f restoreFence) Begin(ctx context.Context, i recovery.Intent) error {
	return f.write(ctx, func(_ *clusterstate.State, op *clusterstate.OperationState) error {
		if i.Action != recovery.ActReset || op.Undo == clusterstate.UndoEnd {
			return nil
		}
		if op.Cancelling && i.Facts["reason"] == "old" {
			return &recovery.FenceError{Why: "the restore was cancelled, so nothing more is wiped"}
		}
		op.Undo = ""
		return nil
	}, statefile.Event{Action: "Intent", Machine: i.Machine, Operation: f.digest, Message: fmt.Sprintf("restore: %s on %s", i.Action, i.Machine),
		Details: map[string]string{"call": fmt.Sprintf("%s %s", i.Action, i.Machine), "nonce": i.Nonce, "action": string(i.Action), "carrier": i.Machine,
			"boot": i.BootID, "attempt": strconv.Itoa(i.Attempt), "lock": core.OperationLock(f.digest)}})
}

func (f restoreFence) write(ctx context.Context, change func(*clusterstate.State, *clusterstate.OperationState) error, event statefile.Event) error {
	if err := f.lease(); err != nil {
		return err
	}
	err := f.writer.storeRestoreStep(ctx, func(s *clusterstate.State) error {
		op := core.AcceptedOperation(s, f.digest)
		switch {
		case op == nil || op.Phase != clusterstate.OperationRunning || op.JudgedEpoch != s.Writer.Epoch:
			return &recovery.FenceError{Why: "the restore operation is no longer running, or was not verified by this agent"}
		case s.Lock == nil || s.Lock.Holder != core.OperationLock(f.digest):
			return &recovery.FenceError{Why: "this restore no longer holds the cluster lock"}
		}
		if op.Sent == nil {
			op.Sent = map[string]int{}
		}
		op.Sent[ops.SentRestore]++
		return change(s, op)
	}, event)
	if err != nil {
		return fmt.Errorf("cannot write the state before a restore step: %w", err)
	}
	return f.lease()
}

// Check wants a young lease, and that the last pass found the restore to be this process's.
func (f restoreFence) Check(context.Context) error { return f.lease() }

func (f restoreFence) lease() error {
	if age, held := f.shardLease.Age(); !held || age >= gate.FreshLease {
		return &recovery.FenceError{Why: fmt.Sprintf("the lease is not held or is too old (%s)", age)}
	}
	return nil
}

// permit applies the run's contract to a restore, whose calls do not pass the gate.
func (rd *restoreDriver) permit(order *core.RestoreOrder) error {
	if order == nil || order.Watch || order.Cancel {
		return nil
	}
	return rd.contract.Permit(contract.Call{Disruption: contract.Disruption{Kind: contract.Restore, Operation: order.Digest}})
}
