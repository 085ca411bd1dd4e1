package status

import (
	"slices"
	"time"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// QueuedOperation is an operation file with a signature that nothing has verified.
type QueuedOperation struct {
	*schema.TalosOperation
	// From is "git" or "inbox".
	From string
	// Branch is set if the file is on a branch that must be merged first.
	Branch string
}

// AddQueued lists the cluster's unexpired operations that the state does not have as Pending. Call
// Assess afterwards.
func (c *ClusterStatus) AddQueued(queued []QueuedOperation, now time.Time) {
	for _, op := range queued {
		if op.Spec.ClusterRef.ID != c.ID || !now.Before(op.Spec.ExpiresAt) {
			continue
		}
		digest := operation.Digest(op.Raw)
		if slices.ContainsFunc(c.Operations, func(known OperationStatus) bool { return known.Digest == digest }) {
			continue
		}
		c.Operations = append(c.Operations, OperationStatus{
			Name: op.Metadata.Name, Digest: digest, Kind: string(op.Spec.Kind), Action: op.Spec.Type().Action, Target: op.Spec.TargetName(),
			Reason: op.Spec.Reason, Phase: string(clusterstate.OperationPending), Message: c.queuedMessage(op),
			Source: op.From, File: op.Source.File, ExpiresAt: OptionalTime(op.Spec.ExpiresAt), Steps: []OperationStepStatus{},
			Cancellable: op.Spec.Type().Target != schema.TargetOperation,
		})
		for n, b := range c.Backups {
			if op.Spec.EtcdBackup != nil && op.Spec.TargetName() == b.Name && b.PendingRequest == nil {
				c.Backups[n].PendingRequest = &BackupRequestStatus{Operation: op.Metadata.Name, Digest: digest,
					Phase: string(clusterstate.OperationPending), RequestedAt: OptionalTime(op.Spec.CreatedAt)}
			}
		}
	}
}

func (c *ClusterStatus) queuedMessage(op QueuedOperation) string {
	queued := "queued until " + OptionalTime(op.Spec.ExpiresAt)
	if op.Branch != "" {
		return queued + " on branch " + op.Branch + ", which must be merged first"
	}
	if why := c.WhyNoAdmission(); why != "" {
		return queued + ": " + why
	}
	return queued + " for the next apply or agent, which verifies its signature"
}

// WhyNoAdmission returns why a running agent accepts no new operation, or "".
func (c *ClusterStatus) WhyNoAdmission() string {
	if c.Reason != "ClockSkew" {
		return ""
	}
	return c.Reason + ": " + c.Message
}
