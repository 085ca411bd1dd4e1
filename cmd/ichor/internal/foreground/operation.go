package foreground

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"

	"ichor.maesh.dev/internal/failure"
	"ichor.maesh.dev/internal/xslices"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/schema"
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

// RunOperation runs a delivered operation in the foreground, as 'ichor apply' would.
func (r *Runner) RunOperation(ctx context.Context, op *schema.TalosOperation, data []byte, inInbox, yes bool) error {
	target, err := r.operationTarget(ctx, op.Spec.ClusterRef.Name)
	if err != nil {
		return err
	}
	if !inInbox && !slices.ContainsFunc(target.fleet.Operations, func(o *schema.TalosOperation) bool { return bytes.Equal(o.Raw, data) }) {
		return &WaitError{Err: errors.New("there is no agent, and the checkout does not have the operation yet"),
			Hint: "pull or merge it, and run 'ichor apply'"}
	}
	r.operations, r.Yes = withControlled(op, data), yes
	r.Existing = append(r.Existing, op.Metadata.Name) // It is new, even if the state is too.
	holder, err := r.runInTurn(ctx, target)
	if holder != "" {
		return ErrAgentStarted
	}
	return err
}

// ErrAgentStarted means that the caller should follow the operation instead.
var ErrAgentStarted = errors.New("an agent has started, and runs the operation")

// CanRunOperation returns why the checkout cannot run an operation of a cluster, or nil.
func (r *Runner) CanRunOperation(ctx context.Context, cluster string) error {
	_, err := r.operationTarget(ctx, cluster)
	return err
}

func (r *Runner) operationTarget(ctx context.Context, cluster string) (applyTarget, error) {
	target, err := r.target(ctx, []string{cluster})
	if err == nil { // An operation's commit would make a branch that is behind look like a replacement.
		_, err = r.appliedBase(ctx, target, cluster)
	}
	return target, err
}

// Check refuses before the signature what a terminal would ask about after it.
func (r *Runner) Check(ctx context.Context, op *schema.TalosOperation) error {
	target, err := r.operationTarget(ctx, op.Spec.ClusterRef.Name)
	if err != nil {
		return err
	}
	r.DryRun = true
	plans, err := r.planApply(ctx, target, io.Discard)
	for _, p := range plans {
		_, controlled := op.Spec.Controlled()
		if more := beyondOperations(target, p, []string{controlled}); more != "" && op.Spec.Kind != schema.OperationCancel {
			return failure.Refuse(errors.New("there is no agent, and "+more), "run 'ichor apply' first")
		}
	}
	return err
}
