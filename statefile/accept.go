package statefile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
)

// acceptStep is how far an acceptance lifts the generation above the highest that is known of here, so that it also lies above
// what other agents have seen and nobody here knows of.
const acceptStep = 1_000_000

// Acceptance is the result of [Cluster.Accept].
type Acceptance struct {
	// Found is the generation of the accepted state, Highest the highest known generation, and Now
	// the new one.
	Found, Highest, Now uint64
}

// Accept makes a rolled-back state current. It raises the generation above all known ones, restores
// the audit head, and resets Latest to now if it is ahead of the local clock. The writer does not
// change. The audit log records by (who decided) and reason. A forged state cannot be accepted.
func (c *Cluster) Accept(ctx context.Context, by, reason string) (*Acceptance, error) {
	leave, err := c.enter(ctx)
	if err != nil {
		return nil, err
	}
	defer leave()
	if c.opts.Sealer == nil {
		return nil, ErrNoSealer
	}
	object, err := c.store.Get(ctx, c.key, "")
	if err != nil {
		return nil, fmt.Errorf("accepting the state of %s: %w", c.opts.Name, err)
	}
	record, state, err := decodeState(c.opts.Sealer, c.key, object.Data)
	if err != nil {
		return nil, err
	}
	head, named, err := c.auditTip(ctx, state.Audit)
	if err != nil {
		return nil, err
	}
	accepted := &Acceptance{Found: record.Generation, Highest: max(record.Generation, c.water.generation, named)}
	accepted.Now = accepted.Highest + acceptStep

	c.forget()
	c.stop = nil
	if err := c.adopt(record, state, object.ETag); err != nil {
		return nil, err
	}
	next, err := c.copyState()
	if err != nil {
		return nil, err
	}
	next.Audit = head
	details := map[string]string{"by": by, "found": fmt.Sprint(accepted.Found), "highest": fmt.Sprint(accepted.Highest)}
	if now := c.opts.Clock.Now().UTC(); next.Latest.After(now) {
		// Some clock was ahead once, and as long as that stands every operation is expired.
		details["latest"] = next.Latest.Format(time.RFC3339)
		next.Latest = now
	}
	pauseOperations(next)
	if head.Sequence > state.Audit.Sequence {
		c.flushed = head.Sequence // what waited in the state is among the objects, or lost to another chain
	}
	event := Event{Action: "StateAccepted", Message: reason, Details: details}
	err = c.commit(ctx, next, accepted.Now, objectstore.IfMatch(object.ETag), []Event{event})
	if errors.Is(err, errLostRace) {
		return nil, fmt.Errorf("cannot accept the state of %s: it has just changed; check it again: %w", c.opts.Name, objectstore.ErrConflict)
	}
	if err != nil {
		return nil, err
	}
	if err := c.flush(ctx); err != nil {
		return nil, fmt.Errorf("the state of %s was accepted, but the audit event is not written yet: %w", c.opts.Name, err)
	}
	return accepted, nil
}

// pauseOperations stops what ran when the state was as it is now: nobody knows how far it came since, so a person looks first. Its lock
// is given back, but by a restore past its marker, which keeps it until it is over.
func pauseOperations(state *clusterstate.State) {
	for _, op := range state.Operations {
		if op.Phase != clusterstate.OperationRunning {
			continue
		}
		op.Phase, op.Pause = clusterstate.OperationPaused, op.Pause+1
		op.Failure = diag.New("the state was rolled back to a time when this operation was running, so its later " +
			"progress is unknown; check " +
			cmp.Or(op.Target, "the machines") + " before you resume it")
		op.Message = op.Failure
		if state.Lock != nil && state.Lock.Holder == op.LockHolder() && !op.Marked {
			state.Lock = nil
		}
	}
}
