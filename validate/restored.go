package validate

import (
	"slices"
	"time"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/schema"
)

// withRestored returns the base with the operations that a change merely restores. The commit of an
// operation deletes those that are forgotten by then, so its revert adds them again. They are no new
// requests, and the rules for those must not refuse the revert. old may be nil.
func withRestored(old, proposed *schema.Fleet) *schema.Fleet {
	if old == nil {
		return nil
	}
	var withdrawnAt time.Time
	for _, op := range missingFrom(proposed, old.Operations) {
		if op.Spec.CreatedAt.After(withdrawnAt) {
			withdrawnAt = op.Spec.CreatedAt
		}
	}
	if withdrawnAt.IsZero() {
		return old
	}
	base := *old
	base.Operations = slices.Clone(old.Operations)
	for _, op := range missingFrom(old, proposed.Operations) {
		if operation.Forgotten(op.Spec.ExpiresAt, withdrawnAt) && !op.Spec.IsRemoval() {
			base.Operations = append(base.Operations, op)
		}
	}
	return &base
}

// missingFrom returns the operations whose files a fleet lacks.
func missingFrom(fleet *schema.Fleet, operations []*schema.TalosOperation) []*schema.TalosOperation {
	files := map[string]bool{}
	for _, op := range fleet.Operations {
		files[op.Source.File] = true
	}
	return slices.DeleteFunc(slices.Clone(operations), func(op *schema.TalosOperation) bool { return files[op.Source.File] })
}
