package reconcile

import (
	"context"
	"errors"
	"maps"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/gate"
	"ichor.maesh.dev/statefile"
)

// detach finishes a call in the background. An outcome that it stores during a pass makes that
// pass's decision stale, so no decision takes the call for lost.
func (w *worker) detach(nonce string, send func() error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sending[nonce] = true
	w.detached.Go(func() {
		defer func() {
			w.mu.Lock()
			defer w.mu.Unlock()
			delete(w.sending, nonce)
			w.poke()
		}()
		defer w.agent.scrubber.Recover(func(text string) { w.log.Error("call failed", "problem", text) })
		if err := send(); err != nil {
			w.log.Warn("call failed", "problem", err)
		}
	})
}

// stillSending returns the value of Input.Sending.
func (w *worker) stillSending() map[string]bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.sending)
}

// actOnWave makes the calls to the workers of a wave. One that fails does not hold up the others.
func (w *worker) actOnWave(ctx context.Context, desired Cluster, actions []Action, in core.Input) (acted bool, err error) {
	base, _ := w.state.Known()
	if base == nil {
		return false, trouble("StateUnavailable", "the state of %s was not read", w.name)
	}
	var together []gate.Call
	var failures []error
	for _, action := range actions {
		c, err := w.call(desired, action, in, base)
		switch {
		case err != nil:
		case core.Idempotent(action.Kind):
			if err = w.gate().Do(ctx, c); err == nil {
				acted = w.pacer.skipPause(action, w.kube.drains[action.Drain]) || acted
			}
		default:
			together = append(together, c)
		}
		failures = append(failures, err)
	}
	// A backlog of audit events would delay the write of the intents until they are too old to send.
	if redacting, _ := w.state.(redactingStore); len(together) > 0 {
		if cluster, ok := redacting.StateStore.(interface{ FlushAudit(context.Context) error }); ok {
			_ = cluster.FlushAudit(ctx) // The write reports a backlog that blocks it.
		}
	}
	for n, err := range gate.DoTogether(ctx, w.gate(), together) {
		if errors.Is(err, statefile.ErrOtherWriter) || errors.Is(err, statefile.ErrNotWriter) {
			return false, w.fenced(err)
		}
		acted, failures = acted || err == nil, append(failures, err, w.blameTry(ctx, together[n].Action, err))
	}
	if err := errors.Join(failures...); err != nil {
		return acted, trouble("NotDone", "%w", err)
	}
	return acted, nil
}
