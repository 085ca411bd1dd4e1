package foreground

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/objectstore"
)

// signedOperation identifies an operation file.
type signedOperation struct{ name, digest string }

// withControlled returns an operation, and the one that it resumes, pauses or cancels.
func withControlled(op *schema.TalosOperation, data []byte) []signedOperation {
	list := []signedOperation{{op.Metadata.Name, operation.Digest(data)}}
	if name, digest := op.Spec.Controlled(); digest != "" {
		list = append(list, signedOperation{name, digest})
	}
	return list
}

func (r *Runner) digests() []string {
	if r.operations == nil {
		return nil
	}
	return xslices.Map(r.operations, func(op signedOperation) string { return op.digest })
}

// ErrAgentStarted means that the caller should follow the operation instead.
var ErrAgentStarted = errors.New("an agent has started, and runs the operation")

// RunOperation runs a planned operation once it is delivered. It asks nothing.
func (r *Runner) RunOperation(ctx context.Context, planned *OperationPlan, receipt submit.Receipt) error {
	holder, err := r.runInTurn(ctx, planned.target.names(), func() error {
		current, err := r.refresh(ctx, planned)
		if err != nil {
			return err
		}
		target, err := r.afterDelivery(ctx, current.target, receipt)
		if err != nil {
			return err
		}
		return r.runOperations(ctx, target, current.agreement(r.digests()))
	})
	if holder != "" {
		return ErrAgentStarted
	}
	if _, named := errors.AsType[*WaitError](err); err != nil && ctx.Err() != nil && !named && len(r.operations) == 1 {
		return interruptedOperations("interrupted", openOperations(nil, r.operations))
	}
	return err
}

// refresh plans again if another run has applied a commit since the plan. The user has not seen
// the new plan, so it must contain nothing but the operation.
func (r *Runner) refresh(ctx context.Context, planned *OperationPlan) (*OperationPlan, error) {
	status, err := r.Host.Status(ctx, planned.cluster.Name)
	if err != nil && !errors.Is(err, objectstore.ErrNotFound) {
		return nil, err
	}
	if status.Revision.Applied == planned.cluster.base.commit {
		return planned, nil
	}
	current, err := r.PlanOperation(ctx, planned.proposal)
	if err == nil && current.More != "" {
		return nil, r.LeftQueued(current.More)
	}
	return current, err
}

// LeftQueued returns the error for a delivered operation that this command cannot run.
func (r *Runner) LeftQueued(because string) error {
	return &WaitError{Err: fmt.Errorf("the operation is queued and has not run, because %s", because),
		Hint: fmt.Sprintf("run 'ichor apply' for all of it, or 'ichor operation cancel %s'", r.operations[0].name)}
}

// afterDelivery adds the commit of a delivered operation to the planned target.
func (r *Runner) afterDelivery(ctx context.Context, target applyTarget, receipt submit.Receipt) (applyTarget, error) {
	checkout, head, err := r.openHead()
	if err != nil {
		return target, err
	}
	target.checkout = checkout
	// A push leaves a checkout with local changes behind, but its repository has the new commit.
	delivered, err := checkout.Revision(cmp.Or(receipt.Commit, head.Commit))
	if err != nil {
		return target, errNotPulled
	}
	// Commits that only add or delete operations count as applied, so that they need no run of their own.
	if delivered.Commit == head.Commit && target.onlyOperationsUntil(ctx, head) {
		target.head = head
		target.operations = nil
		return target, nil
	}
	if target.operations == nil {
		return target, errNotPulled
	}
	target.operations = delivered
	return target, nil
}

var errNotPulled = &WaitError{Err: errors.New("there is no agent, and the checkout is not at the operation's commit"), Hint: "pull or merge it, and run 'ichor apply'"}

// runOperations runs under one agreement, and leaves what that does not cover to 'ichor apply'.
func (r *Runner) runOperations(ctx context.Context, target applyTarget, agreed agreement) error {
	err := r.runAgreed(ctx, target, agreed)
	if stopped, is := errors.AsType[*unlistedError](err); is {
		return &WaitError{Err: stopped, Hint: "run 'ichor apply' to review and confirm a new plan"}
	}
	return err
}
