// Package reuse decides when a machine's name or hardware starts again as a new machine. The
// answers depend on the state and on one revision, and never on the commits in between.
//
// A removal uses up every approval that is older than its operation file. A later approval starts
// a new machine. Until the removal has completed, the old machine keeps its name and role.
package reuse

import (
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// RecordRemoval marks a machine as removed by an operation that was created at the given time.
func RecordRemoval(record *clusterstate.MachineState, created time.Time) {
	record.Removed = true
	record.MemberID = ""
	record.RemovalCreated = created.UTC()
	record.RemovalDated = !created.IsZero()
}

// StillRemoved reports whether a declaration is that of a removed machine, and not of its
// successor. The record may be nil.
func StillRemoved(record *clusterstate.MachineState, m *schema.TalosMachine) bool {
	if record == nil || !record.Removed {
		return false
	}
	if record.UUID != "" && !strings.EqualFold(record.UUID, m.Spec.UUID) {
		return false
	}
	if !m.Spec.Approved || m.Spec.ApprovalDecision == nil {
		return true
	}
	if !record.RemovalDated {
		return true // No approval is known to be later.
	}
	return !m.Spec.ApprovalDecision.At.After(record.RemovalCreated)
}

// RemovalSince returns a removal of m's name or UUID that is not older than an approval, or nil.
func RemovalSince(operations []*schema.TalosOperation, m *schema.TalosMachine, approved time.Time) *schema.TalosOperation {
	return xslices.First(removalsOf(operations, m), func(op *schema.TalosOperation) bool {
		return !op.Spec.CreatedAt.Before(approved)
	})
}

// InstalledAfter reports whether a machine runs on an approval that is newer than an operation,
// which was then signed for an earlier installation.
func InstalledAfter(record *clusterstate.MachineState, m *schema.TalosMachine, created time.Time) bool {
	decision := m.Spec.ApprovalDecision
	if decision == nil || !decision.At.After(created) {
		return false
	}
	return record.ConfigSentFor > approvalKey(created)
}

// approvalKey has the format of MachineState.ConfigSentFor, which sorts by time.
func approvalKey(at time.Time) string { return at.UTC().Format(time.RFC3339) }

// removalsOf returns the operations that remove a machine with m's name or UUID from its cluster.
func removalsOf(operations []*schema.TalosOperation, m *schema.TalosMachine) []*schema.TalosOperation {
	var found []*schema.TalosOperation
	for _, op := range operations {
		node := op.Spec.Node
		if node == nil || node.Action != schema.ActionRemove || op.Spec.ClusterRef.Name != m.Spec.ClusterRef.Name {
			continue
		}
		if node.MachineRef.Name == m.Metadata.Name || strings.EqualFold(node.MachineRef.UUID, m.Spec.UUID) {
			found = append(found, op)
		}
	}
	return found
}
