package submit

import (
	"context"

	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
)

// reportedKey names the empty object which records that a signer has seen a refusal. It is in the
// inbox, because a signer may write nowhere else. A later refusal for another reason has another key.
func reportedKey(cluster string, op status.OperationStatus) string {
	return cluster + "/inbox/" + op.Digest + "." + op.FailureReason + ".reported"
}

func isRefused(op status.OperationStatus) bool {
	return op.Phase == string(clusterstate.OperationRefused)
}

// RecordReported records that the signer knows of an operation's refusal. It ignores other operations.
func RecordReported(ctx context.Context, store objectstore.Store, c *status.ClusterStatus, digest string) error {
	for _, op := range c.Operations {
		if op.Digest == digest && isRefused(op) && !op.Reported {
			_, err := store.Put(ctx, reportedKey(c.Name, op), []byte{}, objectstore.IfAbsent())
			return err
		}
	}
	return nil
}

// markReported sets Reported on the refusals that their signers know of.
func markReported(c *status.ClusterStatus, inbox *statefile.Inbox) {
	for n, op := range c.Operations {
		c.Operations[n].Reported = isRefused(op) && inbox.Has(reportedKey(c.Name, op))
	}
}
