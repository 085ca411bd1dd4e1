package events

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strings"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

// Log writes the events of a cluster to the agent's log.
func Log(log *slog.Logger, cluster string, events []Event) {
	for _, e := range events {
		switch e.Action {
		case Resolved:
			log.Info("resolved", "action", e.Details["call"], "machine", e.Machine, "outcome", e.Message)
		case ClusterChanged:
			LogStatus(log, "cluster", cluster, "", e.To, "ready", e.To.Status)
		case MachineChanged:
			LogStatus(log, "machine", cluster, e.Machine, e.To, "machine", e.Machine, "ready", e.To.Status)
		case OperationChanged:
			logOperation(log, e.Op)
		case RevisionRefused:
			log.Error("revision refused; the cluster stays on the last good revision", "commit", e.Revision.Refused.Commit,
				"applied", e.Revision.Applied, "findings", display.Text(diag.Join(e.Revision.Refused.Findings...)))
		case DocumentsIgnored:
			log.Warn("ignoring unsupported documents", "documents", strings.Join(e.Revision.NotYet, "; "))
		}
	}
}

// WithRevertText words the advice to revert a commit in the events' conditions as text returns it, unless that is "".
// text is called only for a condition that has this advice.
func WithRevertText(events []Event, cluster string, text func() string) []Event {
	events = slices.Clone(events)
	for n, e := range events {
		message := e.To.Diagnose()
		if info := reason.Status.Of(e.To.Reason); e.To.Diagnosis == diag.None && info.Is(reason.NeedsOperator) {
			message = message.With(info.Remedies...)
		}
		if !strings.Contains(display.Text(message), remedy.Revert.Steps[0].Text) || text() == "" {
			continue
		}
		events[n].To.SetMessage(message)
		events[n].To.Message = display.TextFor(message, remedy.Renderer{Cluster: cluster, Machine: e.Machine, RevertText: text()})
	}
	return events
}

// LogStatus logs a Ready condition at the level of its reason, with the remedy if it needs a person.
func LogStatus(log *slog.Logger, msg, cluster, machine string, c readout.Shown, args ...any) {
	info := reason.Status.Of(c.Reason)
	args = append(args, "reason", c.Reason, "message", c.Message)
	hasRemedy := c.Diagnosis != diag.None
	if !hasRemedy && info.Is(reason.NeedsOperator) {
		args = append(args, "remedy", info.RemedyFor(cluster, machine))
	}
	log.Log(context.Background(), info.Severity.Level(), msg, args...)
}

func logOperation(log *slog.Logger, op *clusterstate.OperationState) {
	args := []any{"operation", op.Name, "digest", core.Short(op.Digest), "phase", op.Phase, "what", strings.TrimSpace(op.Kind + " " + op.Action),
		"target", op.Target, "message", display.Text(op.Message)}
	if op.Step != "" {
		args = append(args, "step", op.Step)
	}
	switch op.Phase {
	case clusterstate.OperationRefused, clusterstate.OperationPaused, clusterstate.OperationSkipped:
		log.Warn("operation", append(args, "reason", display.Text(cmp.Or(diag.New(op.Refusal), op.Failure)))...)
	default:
		log.Info("operation", args...)
	}
}
