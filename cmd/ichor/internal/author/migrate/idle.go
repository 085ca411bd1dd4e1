package migrate

import (
	"strings"

	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/talos/machineconfig/moves"
	"ichor.maesh.dev/talos/render"
)

// noteIdleDeletions lists the deletions that take effect once they are converted, and refuses those
// that cannot be converted.
func (e *editor) noteIdleDeletions() error {
	e.idle = map[string][]render.IdleDeletion{}
	if e.From != e.To {
		return nil
	}
	for _, m := range e.fleet.MachinesOf(e.cluster.Metadata.Name) {
		layers, err := render.LayersOf(e.cluster, m, e.bundle, e.renderOptions(e.fleet))
		if err != nil {
			continue // The rendering has the same error, and the verification reports it.
		}
		machine := m.Metadata.Name
		for _, d := range layers.IdleDeletions() {
			if !d.Convertible {
				return e.refuseDeletion(d)
			}
			e.idle[machine] = append(e.idle[machine], d)
			note(&e.Differences, atDeletion(d, "the deletion in "+d.Field+" takes effect from now on").Error(), machine)
		}
	}
	return nil
}

// checkDeletionsConverted refuses a deletion that keeps its old form, because another machine's patch
// deletes the document.
func (e *editor) checkDeletionsConverted() error {
	for _, machine := range e.fleet.MachinesOf(e.cluster.Metadata.Name) {
		for _, d := range e.idle[machine.Metadata.Name] {
			for _, m := range moves.Table {
				if strings.TrimSuffix(m.From, ".$patch") == d.Field && e.skip(m) {
					return e.refuseDeletion(d)
				}
			}
		}
	}
	return nil
}

func atDeletion(d render.IdleDeletion, message string) error {
	return &render.Error{Position: d.Position, Message: message}
}

func (e *editor) refuseDeletion(d render.IdleDeletion) error {
	return failure.Refuse(atDeletion(d, "cannot convert the deletion of "+d.Field+", which does not reach the documents of contract "+e.To),
		"nothing was changed; "+d.Removal()+", and run the command again")
}
