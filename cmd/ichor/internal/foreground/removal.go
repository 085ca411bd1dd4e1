package foreground

import (
	"context"
	"fmt"

	"ichor.maesh.dev/internal/printable"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// removalsFirstError means that HEAD declares the successor of a machine whose removal is signed
// and has not completed. HEAD cannot be planned until it has.
type removalsFirstError struct {
	cluster  string
	removals []signedOperation
}

func (e *removalsFirstError) Error() string {
	return fmt.Sprintf("HEAD reuses a machine of %s, so operation %s must complete first", e.cluster, e.removals[0].name)
}

// awaitedRemovals returns the unfinished removals of a cluster if nothing but the reuse of a
// machine refuses the commit, and otherwise nil.
func (r *Runner) awaitedRemovals(ctx context.Context, cluster string, report *plan.Report) *removalsFirstError {
	refusals := reconcile.StoppedBy(report.Findings).Of(cluster)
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
		return nil // The commit stays refused.
	}
	var removals []signedOperation
	for _, op := range status.Operations {
		advances := op.Phase == string(statefile.OperationPending) || op.Phase == string(statefile.OperationRunning)
		if advances && op.Action == schema.ActionRemove {
			removals = append(removals, signedOperation{op.Name, op.Digest})
		}
	}
	if removals == nil {
		return nil
	}
	return &removalsFirstError{cluster: cluster, removals: removals}
}

// completeRemovals plans, confirms and runs the removals against the applied commit.
func (r *Runner) completeRemovals(ctx context.Context, first *removalsFirstError) error {
	fmt.Fprintf(r.Err, "%s. This plan is for the applied commit; HEAD is planned after it.\n\n", printable.Text(first.Error()))
	own := *r
	own.operations = first.removals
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
