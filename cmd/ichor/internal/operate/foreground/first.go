package foreground

import (
	"context"
	"fmt"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
)

// operationsFirstError means that signed operations must complete before HEAD is planned.
type operationsFirstError struct {
	cluster    string
	because    string
	operations []signedOperation
}

func (e *operationsFirstError) Error() string {
	return fmt.Sprintf("%s, so operation %s must complete first", e.because, e.operations[0].name)
}

// awaitedRemovals returns the unfinished removals of a cluster if nothing but the reuse of a
// machine refuses the commit, and otherwise nil.
func (r *Runner) awaitedRemovals(ctx context.Context, cluster string, report *plan.Report) *operationsFirstError {
	refusals := forecast.StoppedBy(report.Findings).Of(cluster)
	if r.operations != nil || len(refusals) == 0 {
		return nil
	}
	for _, f := range refusals {
		if f.Rule != "role-immutable" && f.Rule != "uuid-immutable" {
			return nil
		}
	}
	status, err := r.Host.Status(ctx, cluster)
	if err != nil {
		return nil //nolint:nilerr // The commit stays refused.
	}
	var removals []signedOperation
	for _, op := range status.Operations {
		advances := op.Phase == string(clusterstate.OperationPending) || op.Phase == string(clusterstate.OperationRunning)
		if advances && op.Action == schema.ActionRemove {
			removals = append(removals, signedOperation{op.Name, op.Digest})
		}
	}
	if removals == nil {
		return nil
	}
	return &operationsFirstError{cluster: cluster, because: "HEAD reuses a machine of " + cluster, operations: removals}
}

// continueRestores finishes the interrupted restores of the named clusters, or of all. etcd may be down
// meanwhile, so they must not depend on a later commit. usable is HEAD if it can be planned, and otherwise "".
func (r *Runner) continueRestores(ctx context.Context, clusters []string, usable string) error {
	if len(clusters) == 0 {
		store, err := r.Host.OpenState(ctx, scrub.New())
		if err != nil {
			return nil // The plan of HEAD reports a state that cannot be read.
		}
		defer store.Close()
		clusters, _ = statefile.Clusters(ctx, store)
	}
	for _, cluster := range clusters {
		if first := r.interruptedRestore(ctx, cluster, usable); first != nil {
			if err := r.completeFirst(ctx, first); err != nil {
				return err
			}
		}
	}
	return nil
}

// interruptedRestore returns nil if the cluster is on the usable commit, whose own run continues a restore.
func (r *Runner) interruptedRestore(ctx context.Context, cluster, usable string) *operationsFirstError {
	status, err := r.Host.Status(ctx, cluster)
	if err != nil || status.Revision.Applied == usable {
		return nil //nolint:nilerr // The plan of HEAD reports a state that cannot be read.
	}
	if status.Freshness != nil && status.Freshness.Running {
		return nil
	}
	for _, op := range status.Operations {
		hasMarker := op.WayOut != "" // Until then, etcd is unchanged and the restore can wait.
		if hasMarker && op.Phase == string(clusterstate.OperationRunning) && r.mayRunAt(status.Revision.Applied, cluster) {
			return &operationsFirstError{cluster: cluster, because: "A restore of " + cluster + " was interrupted", operations: []signedOperation{{op.Name, op.Digest}}}
		}
	}
	return nil
}

// mayRunAt reports whether the checkout has the applied commit, and HEAD does not ask to leave the cluster alone.
func (r *Runner) mayRunAt(applied, cluster string) bool {
	checkout, head, err := r.openHead()
	if err != nil {
		return false
	}
	if _, err := checkout.Revision(applied); err != nil {
		return false
	}
	fleet, _ := access.LoadFleet(head.Tree, r.Paths) // HEAD may be invalid.
	declared := fleet.Cluster(cluster)
	return declared == nil || !submit.Protects(declared, nil)
}

// completeFirst plans, confirms and runs the operations against the applied commit.
func (r *Runner) completeFirst(ctx context.Context, first *operationsFirstError) error {
	fmt.Fprintf(r.Err, "%s. This plan is for the applied commit; HEAD is planned after it.\n\n", printable.Text(first.Error()))
	own := *r
	own.operations = first.operations
	target, err := own.appliedTarget(ctx, first.cluster)
	if err != nil {
		return err
	}
	if r.DryRun {
		_, err := own.planApply(ctx, target, r.Out)
		return err
	}
	agreed, err := own.agreeOnPlan(ctx, target, nil)
	if err != nil {
		return err
	}
	agreed.only = own.digests()
	return own.runOperations(ctx, target, agreed)
}
