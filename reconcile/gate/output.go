package gate

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
)

// This file writes the gate's errors, log lines and audit events. No other one may turn a message into text.

func refusal(a core.Action, why diag.Message) error {
	return fmt.Errorf("%s on %s is %w: %s", a.Kind, a.Machine, ErrRefused, display.Text(why))
}

// intentEvent has the details that identify a call in the audit.
func intentEvent(c *checkedCall) statefile.Event {
	return statefile.Event{Action: "Intent", Machine: c.Action.Machine, Operation: c.Action.Operation, Message: display.Text(c.Action.Why), Details: map[string]string{
		"call": c.Action.String(), "nonce": c.intent.Nonce, "action": c.intent.Action, "carrier": core.Recipient(c.Action), "boot": c.intent.BootID,
		"attempt": strconv.Itoa(c.intent.Attempt),
	}}
}

func outcomeEvent(ended clusterstate.Intent) statefile.Event {
	return statefile.Event{Action: "Outcome", Machine: ended.Machine, Operation: ended.Operation, Message: display.Cause(ended.Message),
		Details: map[string]string{"call": ended.Action, "nonce": ended.Nonce, "outcome": string(ended.Outcome)}}
}

func (g *Gate) logStart(c *checkedCall) {
	g.Log.Info("starting call", "action", c.Action.Kind, "machine", c.Action.Machine, "why", display.Text(c.Action.Why), "boot", c.intent.BootID, "attempt", c.intent.Attempt)
}

func (g *Gate) logOutcome(ctx context.Context, ended clusterstate.Intent) {
	level := slog.LevelInfo
	if ended.Outcome != clusterstate.OutcomeOK {
		level = slog.LevelWarn
	}
	g.Log.Log(ctx, level, "call returned", "action", ended.Action, "machine", ended.Machine, "outcome", ended.Outcome, "message", display.Cause(ended.Message))
}

func (g *Gate) logKubernetesCall(a core.Action) {
	g.Log.Debug("calling the Kubernetes API", "action", a.Kind, "node", a.Node, "why", display.Text(a.Why))
}
