package ui

import (
	"ichor.maesh.dev/internal/remedy"
	"ichor.maesh.dev/internal/xslices"
)

// choices are alternative remedies, laid out so that a command which several of them share has one box.
type choices struct {
	Remedies []remedy.Remedy
	// AfterEdit takes any of the edits to the cluster. It has no steps unless several remedies end with it.
	AfterEdit remedy.Remedy
}

func choicesOf(remedies []remedy.Remedy) choices {
	edits := xslices.Filter(remedies, isDeliveredEdit)
	if len(edits) < 2 {
		return choices{Remedies: remedies}
	}
	found := choices{AfterEdit: remedy.Remedy{Condition: "After an edit", Steps: edits[0].Steps[1:]}}
	for _, r := range remedies {
		if isDeliveredEdit(r) && remedy.Same(remedy.Remedy{Steps: r.Steps[1:]}, found.AfterEdit) {
			r.Steps = r.Steps[:1]
		}
		found.Remedies = append(found.Remedies, r)
	}
	return found
}

// isDeliveredEdit reports whether a remedy is an edit, and the command that pushes or applies it.
func isDeliveredEdit(r remedy.Remedy) bool {
	return len(r.Steps) == 2 && r.Steps[0].Kind == remedy.KindEdit && r.Steps[1].Kind == remedy.KindCommand
}
