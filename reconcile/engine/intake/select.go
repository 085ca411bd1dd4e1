package intake

import (
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Select returns the files that a limited run reads: the wanted ones, and those that stop work.
// A pause or cancel of a file that is left for a later run is left with it. It would be refused
// now, and that run would then start the operation.
func Select(files []core.Submitted, s *clusterstate.State, wanted func(digest string) bool) []core.Submitted {
	left := map[string]bool{}
	for _, f := range files {
		if !wanted(f.Digest) && recordOfFile(s, f) == nil {
			left[f.Digest] = true
		}
	}
	return xslices.Filter(files, func(f core.Submitted) bool {
		if wanted(f.Digest) {
			return true
		}
		if f.Kind != schema.OperationPause && f.Kind != schema.OperationCancel {
			return false
		}
		op, refusal := operation.Read(f.File, f.Data)
		if refusal != nil {
			return true // Admission reports it.
		}
		_, controlled := op.Spec.Controlled()
		return !left[controlled]
	})
}
