package gate

import (
	"context"
	"errors"
	"slices"
	"sync"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
)

// checkedCall is a call that has passed the gate's checks on its connection.
type checkedCall struct {
	delivery
	intent clusterstate.Intent
}

// newIntent returns the record of a call that is about to be sent.
func newIntent(a Attempt) clusterstate.Intent {
	intent := a.Action.Intent()
	intent.Nonce = objectstore.NewNonce()
	intent.UUID = a.UUID
	intent.Attempt = max(1, intent.Attempt)
	return intent
}

// writeIntents stores the intents in one write. It succeeds only if the write is acknowledged or a
// read shows a nonce.
func (g *Gate) writeIntents(ctx context.Context, calls []*checkedCall) error {
	var events []statefile.Event
	for _, c := range calls {
		c.intent.At = core.Stamp(g.Clock.Now())
		events = append(events, intentEvent(c))
	}
	err := g.State.Swap(ctx, func(s *clusterstate.State) error {
		if !core.SameState(s, calls[0].Base) {
			return core.ErrStale
		}
		for n, c := range calls {
			c.intent.Writer = s.Writer
			converge.RecordIntent(s, c.Action, c.intent)
			delete(events[n].Details, "lock")
			if s.Lock != nil {
				events[n].Details["lock"] = s.Lock.Holder
			}
		}
		return nil
	}, events...)
	if errors.Is(err, objectstore.ErrUnacknowledged) {
		if now, loadErr := g.State.Load(ctx); loadErr == nil && findIntent(now, calls[0].intent.Nonce) != nil {
			err = nil
		}
	}
	if err != nil {
		return err
	}
	for _, c := range calls {
		g.logStart(c)
	}
	return nil
}

func findIntent(s *clusterstate.State, nonce string) *clusterstate.Intent {
	intents := s.Intents()
	if n := slices.IndexFunc(intents, func(i *clusterstate.Intent) bool { return i.Nonce == nonce }); n >= 0 {
		return intents[n]
	}
	return nil
}

// outcomeWriter stores each outcome as soon as it can. Those that arrive during a write share the next.
type outcomeWriter struct {
	gate *Gate
	// writing has one slot, which the current write holds.
	writing chan struct{}

	mu   sync.Mutex
	next *outcomeBatch
}

// outcomeBatch is the calls whose outcomes share one write, and its result.
type outcomeBatch struct {
	calls   []clusterstate.Intent
	written bool
	err     error
}

func (w *outcomeWriter) record(ctx context.Context, ended clusterstate.Intent) error {
	w.mu.Lock()
	if w.next == nil {
		w.next = &outcomeBatch{}
	}
	batch := w.next
	batch.calls = append(batch.calls, ended)
	w.mu.Unlock()

	w.writing <- struct{}{}
	defer func() { <-w.writing }()
	if !batch.written {
		w.mu.Lock()
		w.next = nil
		w.mu.Unlock()
		batch.written, batch.err = true, w.write(ctx, batch.calls)
	}
	return batch.err
}

func (w *outcomeWriter) write(ctx context.Context, calls []clusterstate.Intent) error {
	events := xslices.Map(calls, outcomeEvent)
	return w.gate.State.Swap(ctx, func(s *clusterstate.State) error {
		err := core.ErrStale // A repair may have ended some of the intents.
		for _, ended := range calls {
			if intent := findIntent(s, ended.Nonce); intent != nil {
				intent.Outcome = ended.Outcome
				intent.Withdrawn = ended.Withdrawn
				intent.FailedEarly = ended.FailedEarly
				intent.Message = ended.Message
				intent.OutcomeAt = core.Stamp(w.gate.Clock.Now())
				err = nil
			}
		}
		return err
	}, events...)
}
