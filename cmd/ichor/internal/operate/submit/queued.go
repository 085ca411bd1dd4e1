package submit

import (
	"context"
	"io/fs"
	"slices"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// AddQueued lists the signed operations in the checkout and the inbox that the state does not have yet.
func AddQueued(ctx context.Context, status *reconcile.Status, store statefile.Store, dir string, now time.Time) {
	inCheckout := signedInCheckout(dir)
	for n := range status.Clusters {
		c := &status.Clusters[n]
		for _, op := range inCheckout {
			if op.Spec.StateID == "" || op.Spec.StateID == statefile.LocationHash(store) {
				listQueued(c, op, "git", now)
			}
		}
		for _, op := range SignedInInbox(ctx, store, c.Name) {
			listQueued(c, op, "inbox", now)
		}
	}
}

// SignedInInbox returns the operations in a cluster's inbox that have a signature file. A reader may
// lack the right to list the inbox, and then gets none.
func SignedInInbox(ctx context.Context, store statefile.Store, cluster string) (signed []*schema.TalosOperation) {
	files, _, _ := statefile.ReadInbox(ctx, store, cluster)
	for _, file := range files {
		op, refusal := operation.Read(file.Key, file.Data)
		if refusal != nil || len(file.Signature) == 0 {
			continue
		}
		op.Raw = file.Data
		op.Source.File = file.Key
		signed = append(signed, op)
	}
	return signed
}

// signedInCheckout returns the operations at HEAD that have a signature file. A run reads no uncommitted ones.
func signedInCheckout(dir string) []*schema.TalosOperation {
	checkout, err := gitsource.OpenCheckout(dir)
	if err != nil {
		return nil
	}
	head, err := checkout.Revision("HEAD")
	if err != nil {
		return nil
	}
	fleet, _ := access.LoadFleet(head.Tree, nil) // A file that does not decode never runs.
	return xslices.Filter(fleet.Operations, func(op *schema.TalosOperation) bool {
		_, err := fs.Stat(head.Tree, op.Source.File+operation.SignatureSuffix)
		return err == nil
	})
}

// listQueued adds an operation unless it is another cluster's, has expired, or is already listed.
func listQueued(c *reconcile.ClusterStatus, op *schema.TalosOperation, source string, now time.Time) {
	if op.Spec.ClusterRef.ID != c.ID || !now.Before(op.Spec.ExpiresAt) {
		return
	}
	digest := operation.Digest(op.Raw)
	if slices.ContainsFunc(c.Operations, func(known reconcile.OperationStatus) bool { return known.Digest == digest }) {
		return
	}
	expires := op.Spec.ExpiresAt.UTC().Format(time.RFC3339)
	queued := reconcile.OperationStatus{
		Name: op.Metadata.Name, Digest: digest, Kind: string(op.Spec.Kind), Target: operation.TargetOf(op.Spec), Reason: op.Spec.Reason,
		Phase: string(statefile.OperationPending), Source: source, File: op.Source.File, ExpiresAt: expires,
		Message: "queued until " + expires + " for the next apply or agent, which verifies its signature",
		Steps:   []reconcile.OperationStepStatus{},
	}
	if op.Spec.Node != nil {
		queued.Action = op.Spec.Node.Action
	}
	c.Operations = append(c.Operations, queued)
}
