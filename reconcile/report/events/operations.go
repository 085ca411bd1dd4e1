package events

import (
	"cmp"
	"fmt"
	"strings"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
)

// maxNamed limits how many operations one event names.
const maxNamed = 20

// operationEvents returns an audited event for each acceptance, refusal, step, pause and end, and
// one OperationChanged for each operation that has moved on.
func operationEvents(prev, next *clusterstate.State) []Event {
	known := map[string]*clusterstate.OperationState{}
	for _, op := range prev.Operations {
		known[op.Digest+" "+op.File] = op
	}
	var events []Event
	var skipped []string
	for _, op := range next.Operations {
		old := cmp.Or(known[op.Digest+" "+op.File], &clusterstate.OperationState{})
		phaseChanged := old.Phase != op.Phase || old.Pause != op.Pause || old.Refusal != op.Refusal
		if phaseChanged || old.Step != op.Step {
			events = append(events, Event{Event: statefile.Event{Action: OperationChanged, Operation: op.Digest, Message: display.Text(op.Message)}, Op: op})
		}
		if op.Phase == clusterstate.OperationSkipped && old.Phase != op.Phase {
			skipped = append(skipped, op.Name)
			continue
		}
		if old.AcceptedAt.IsZero() && !op.AcceptedAt.IsZero() {
			events = append(events, operationEvent(op, "OperationAccepted", op.Source+" "+op.File))
		}
		if action := phaseAction(old, op); phaseChanged && action != "" {
			events = append(events, operationEvent(op, action, display.Text(op.Message)))
		}
		if old.Step != op.Step && op.Step != "" {
			events = append(events, operationEvent(op, "OperationStep", display.Text(op.Message)))
		}
	}
	if len(skipped) > 0 {
		message := fmt.Sprintf("skipped %s that another state may have run: %s",
			plural.Count(len(skipped), "operation"), plural.List(skipped, maxNamed))
		events = append(events, audited(statefile.Event{Action: "OperationsSkipped", Message: message}))
	}
	if prev.RefusedMore == 0 && next.RefusedMore > 0 {
		events = append(events, audited(statefile.Event{Action: "OperationsRefused",
			Message: fmt.Sprintf("%s refused in addition to the %d listed; only their count is recorded",
				ops.IsOrAre(next.RefusedMore, "more operation"), ops.MaxRefused)}))
	}
	return events
}

// phaseAction names the event for entering a phase. It returns "" if another event covers that.
func phaseAction(old, op *clusterstate.OperationState) string {
	word := string(op.Phase)
	switch op.Phase {
	case clusterstate.OperationSkipped:
		return ""
	case clusterstate.OperationPending:
		if old.Phase != clusterstate.OperationRunning {
			return ""
		}
		word = "PutBack"
	case clusterstate.OperationRunning:
		word = "Started"
		if old.Phase == clusterstate.OperationPaused {
			word = "Resumed"
		}
	case clusterstate.OperationShutDown:
		word = "Resting"
	}
	return "Operation" + word
}

func operationEvent(op *clusterstate.OperationState, action, message string) Event {
	details := map[string]string{"name": op.Name, "kind": strings.TrimSpace(op.Kind + " " + op.Action)}
	for key, value := range map[string]string{"signer": op.Signer, "step": op.Step, "refusal": op.Refusal, "target": op.Target} {
		if value != "" {
			details[key] = value
		}
	}
	if op.Pause > 0 {
		details["pause"] = fmt.Sprint(op.Pause)
	}
	machine := ""
	if op.Kind != string(schema.OperationEtcdBackup) && !ops.IsControl(schema.OperationKind(op.Kind)) {
		machine = op.Target
	}
	return audited(statefile.Event{Action: action, Machine: machine, Operation: op.Digest, Message: message, Details: details})
}
