package status

import (
	"slices"

	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile/engine/core"
)

// The bounds of the published reasons of a cluster.
const (
	maxReasons     = 50
	maxReasonBytes = 300
)

// Reasons remembers the reasons that signers gave, by digest, because the state drops an
// operation's file when it ends. The zero value is empty.
type Reasons struct{ known map[string]string }

// Update returns the reasons of the newest accepted operations, or nil if none has one.
func (r *Reasons) Update(in *core.Input, redact func(string) string) (given map[string]string) {
	known := map[string]string{}
	for _, op := range slices.Backward(in.State.Operations) {
		if op.AcceptedAt.IsZero() || len(given) == maxReasons {
			continue
		}
		text, found := r.known[op.Digest]
		if !found {
			data := []byte(op.Data)
			if len(data) == 0 && in.Operations != nil {
				if n := slices.IndexFunc(in.Operations.Files, func(f core.Submitted) bool { return f.Digest == op.Digest }); n >= 0 {
					data = in.Operations.Files[n].Data
				}
			}
			if len(data) == 0 {
				continue
			}
			if file, refusal := operation.Read(op.Name+".yaml", data); refusal == nil {
				text = printable.Truncate(redact(file.Spec.Reason), maxReasonBytes)
			}
		}
		if known[op.Digest] = text; text != "" {
			if given == nil {
				given = map[string]string{}
			}
			given[op.Digest] = text
		}
	}
	r.known = known
	return given
}
