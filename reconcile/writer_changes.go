package reconcile

import (
	"context"
	"reflect"
	"time"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/reconcile/report/events"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
)

// store writes the decided state if it differs from the one that was read. Its audit events are
// part of the same write, so a crash keeps both or neither.
func (sw *stateWriter) store(ctx context.Context, state *clusterstate.State, plan core.Plan) error {
	if core.SameState(state, plan.Next) {
		return nil
	}
	next := core.CloneState(plan.Next)
	stampReconciled(state, next, core.Stamp(sw.clock.Now()))
	err := sw.secrets.writableState().Swap(ctx, func(s *clusterstate.State) error {
		if !core.SameState(s, state) {
			return core.ErrStale
		}
		audit, latest, writer, backups := s.Audit, s.Latest, s.Writer, s.Backups
		keep := core.CloneState(next)
		*s = *keep
		s.Audit, s.Latest, s.Writer, s.Backups = audit, latest, writer, backups
		for _, order := range plan.Backups {
			if err := core.RecordBackupOrder(order, s); err != nil {
				return err
			}
		}
		return nil
	}, events.Audit(events.Between(state, plan.Next, append(plan.ResolvedInWave, plan.Resolved)...))...)
	if err != nil {
		return sw.fenced(err)
	}
	return nil
}

// stampReconciled sets LastReconciled of Ready machines whose entry changes anyway, so that the
// timestamp causes no write of its own.
func stampReconciled(before, next *clusterstate.State, now time.Time) {
	for name, m := range next.Machines {
		if m.Standing == clusterstate.StandingReady && (before.Machines[name] == nil || !reflect.DeepEqual(before.Machines[name], m)) {
			m.LastReconciled = now
		}
	}
}

// resolveFirstConfig ends the intent of a first config that the machine has accepted.
func (sw *stateWriter) resolveFirstConfig(ctx context.Context, intent clusterstate.Intent) error {
	err := sw.secrets.writableState().Swap(ctx, func(s *clusterstate.State) error {
		if pending := s.LoneIntent(); pending == nil || pending.Nonce != intent.Nonce {
			return core.ErrStale
		}
		s.DropIntent(intent.Machine)
		return nil
	}, statefile.Event{Action: "Resolved", Machine: intent.Machine, Message: "the machine accepted its config",
		Details: map[string]string{"call": intent.Action, "nonce": intent.Nonce}})
	if err != nil {
		return sw.fenced(err)
	}
	return nil
}

// storeRevision changes only the state's revision.
func (sw *stateWriter) storeRevision(ctx context.Context, change func(clusterstate.RevisionState) clusterstate.RevisionState) error {
	return sw.secrets.writableState().Swap(ctx, func(s *clusterstate.State) error {
		s.Revision = change(s.Revision)
		return nil
	})
}

// storeRestoreStep makes the write of a restore's fence. The fence reports a failure, and the next pass finds another writer.
func (sw *stateWriter) storeRestoreStep(ctx context.Context, change func(*clusterstate.State) error, event statefile.Event) error {
	return sw.secrets.writableState().Swap(ctx, change, event)
}

// beginOperation records that an operation starts, so that it cannot run twice.
func (sw *stateWriter) beginOperation(ctx context.Context, b core.Beginning) error {
	return sw.secrets.writableState().Begin(ctx, b.Name, b.Digest, b.Nonce)
}

// flushAudit writes the pending audit events. The next write reports a backlog that blocks it.
func (sw *stateWriter) flushAudit(ctx context.Context) {
	redacting, _ := sw.secrets.writableState().(redactingStore)
	if cluster, ok := redacting.StateStore.(interface{ FlushAudit(context.Context) error }); ok {
		_ = cluster.FlushAudit(ctx)
	}
}

// lend returns the handle with which the gate stores intents, and the keeper stores backups. Both
// write in the background, where they cannot use the writer.
func (sw *stateWriter) lend() gate.StateStore { return sw.secrets.writableState() }
