package plan

import (
	"time"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate/reuse"
)

// hasSuccessor reports whether the base has the removal of a machine, and the change approves its name after that.
func (c *clusterPlan) hasSuccessor(old *schema.TalosMachine) bool {
	operations := c.before.cluster.Operations
	if reuse.RemovalSince(operations, old, approvalTime(old)) == nil {
		return false
	}
	m := c.after.cluster.Machine(old.Metadata.Name)
	return m != nil && reuse.RemovalSince(operations, m, approvalTime(m)) == nil
}

// approvalTime returns a time before every operation if the machine declares none.
func approvalTime(m *schema.TalosMachine) time.Time {
	if m.Spec.ApprovalDecision == nil {
		return time.Time{}
	}
	return m.Spec.ApprovalDecision.At
}
