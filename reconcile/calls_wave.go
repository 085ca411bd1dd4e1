package reconcile

import (
	"context"
	"errors"
	"maps"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/statefile"
)

// detach finishes a call in the background. An outcome that it stores during a pass makes that
// pass's decision stale, so no decision takes the call for lost.
func (cs *callSender) detach(nonce string, send func() error) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.sending[nonce] = true
	cs.detached.Go(func() {
		defer func() {
			cs.mu.Lock()
			defer cs.mu.Unlock()
			delete(cs.sending, nonce)
			cs.poke()
		}()
		defer cs.scrubber.Recover(func(text string) { cs.log.Error("call failed", "problem", text) })
		if err := send(); err != nil {
			cs.log.Warn("call failed", "problem", err)
		}
	})
}

// stillSending returns the value of Input.Sending.
func (cs *callSender) stillSending() map[string]bool {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return maps.Clone(cs.sending)
}

// actOnWave makes the calls to the workers of a wave. One that fails does not hold up the others.
func (cs *callSender) actOnWave(ctx context.Context, desired core.Cluster, actions []core.Action, in core.Input) (acted bool, err error) {
	base := cs.secrets.knownState()
	if base == nil {
		return false, trouble("StateUnavailable", "the state of %s was not read", cs.name)
	}
	var together []gate.Call
	var failures []error
	for _, action := range actions {
		c, err := cs.call(desired, action, in, base)
		switch {
		case err != nil:
		case core.Idempotent(action.Kind):
			if err = cs.gate().Do(ctx, c); err == nil {
				acted = cs.pacer.skipPause(action, cs.kube.drain(action.Drain)) || acted
			}
		default:
			together = append(together, c)
		}
		failures = append(failures, err)
	}
	// A backlog of audit events would delay the write of the intents until they are too old to send.
	if len(together) > 0 {
		cs.writer.flushAudit(ctx)
	}
	for n, err := range gate.DoTogether(ctx, cs.gate(), together) {
		if errors.Is(err, statefile.ErrOtherWriter) || errors.Is(err, statefile.ErrNotWriter) {
			return false, cs.writer.fenced(err)
		}
		acted, failures = acted || err == nil, append(failures, err, cs.blameTry(ctx, together[n].Action, err))
	}
	if err := errors.Join(failures...); err != nil {
		return acted, trouble("NotDone", "%w", err)
	}
	return acted, nil
}

func (cs *callSender) waitForDetached() { cs.detached.Wait() }
