package reconcile

import (
	"context"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/statefile/clusterstate"
)

// settleShutdown ends the intent of a cluster shutdown's call that the machine accepted, and
// reports whether it did. It does not wait for the next pass, which would be slow and, on the
// agent's own machine, would never come.
func (cs *callSender) settleShutdown(ctx context.Context) (accepted bool, err error) {
	state := cs.secrets.knownState()
	if state == nil {
		return false, nil
	}
	intent := state.LoneIntent()
	if intent == nil || intent.Outcome != clusterstate.OutcomeOK {
		return false, nil
	}
	next := core.CloneState(state)
	next.DropIntent(intent.Machine)
	ops.ShutdownSent(next, *intent)
	err = cs.writer.store(ctx, state, core.Plan{Next: next, Resolved: &core.ResolvedIntent{Intent: *intent, Outcome: diag.New("the machine accepted the request")}})
	return err == nil, err
}
