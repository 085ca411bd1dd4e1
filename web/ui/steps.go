package ui

import (
	"cmp"
	"slices"
	"time"

	"ichor.maesh.dev/internal/text/duration"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
)

type stepRow struct {
	Name, Message, Duration string
	At                      instant
	Tone                    tone
}

// stepNames translates the step names that are stored in the state. Others are capitalized.
var stepNames = map[string]string{
	"evacuate":        "Cordon and drain",
	"lift the cordon": "Uncordon",
	"held up":         "Wait for preconditions",
	"gates":           "Wait for health gates",
	"snapshot":        "Take a snapshot",
	"shutdown":        "Shut down",
	"forfeit":         "Transfer leadership",
	"preparing":       "Verify the snapshot",
	"looking":         "Observe the control planes",
	"leaving":         "Remove etcd members",
	"configuring":     "Wipe etcd data",
	"recovering":      "Recover etcd from the snapshot",
	"joining":         "Rejoin control planes",
	"workers":         "Shut down workers",
	"storage workers": "Shut down storage workers",
	"control planes":  "Shut down control planes",
	"agent's machine": "Shut down the agent's machine",
	"accept":          "Accept the new CA",
	"issue":           "Issue certificates from the new CA",
	"drop":            "Drop the old CA",
	"off":             "Powered off",
	"returning":       "Wait for the machines to return",
	"reconciling":     "Restart kubelets and network pods",
}

func stepName(stored string) string { return cmp.Or(stepNames[stored], capitalize(stored)) }

// preparations are the steps that a node operation starts with, also when it is resumed.
var preparations = []string{"prepare", "gates", "held up"}

// stepRows returns the steps that an operation has started. The last one has no duration while
// nothing works on it.
func stepRows(op status.OperationStatus, interrupted bool, now time.Time) (rows []stepRow) {
	for n, step := range op.Steps {
		at := status.ParseTime(step.At)
		row := stepRow{Name: stepName(step.Name), At: instantOf(at, now)}
		switch last := n == len(op.Steps)-1; {
		case !last && pausedAt(op, n):
			row.Tone = toneWarn
			row.Message = "The operation paused before this step had finished, and was resumed."
		case !last:
			row.Duration = duration.Age(status.ParseTime(op.Steps[n+1].At).Sub(at))
		case interrupted:
			row.Tone = toneWarn
			row.Message = "Interrupted during this step."
		case paused(op):
			row.Tone = toneWarn
			row.Message = "Paused during this step."
		default:
			row.Tone = phaseBadge(op.Phase).Tone
			row.Duration = duration.Age(cmp.Or(status.ParseTime(op.FinishedAt), now).Sub(at))
			if !ended(op) {
				row.Message = op.Message
			}
		}
		rows = append(rows, row)
	}
	return rows
}

// pausedAt reports whether a pause ended a step that is not the last. The state records only the
// start of each step, so this shows as a return to the preparations.
func pausedAt(op status.OperationStatus, step int) bool {
	if op.Pause == 0 || op.Kind != string(schema.OperationNode) {
		return false
	}
	return !slices.Contains(preparations, op.Steps[step].Name) && slices.Contains(preparations, op.Steps[step+1].Name)
}
