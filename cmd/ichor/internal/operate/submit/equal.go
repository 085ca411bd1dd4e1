package submit

import (
	"context"
	"fmt"
	"time"

	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/report/opplan"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// readQueue reads the signed operations that the state may not have yet.
func (p *preparer) readQueue(ctx context.Context) (err error) {
	p.queued, err = p.Workspace.Signed(ctx, p.request.Branch)
	if err != nil {
		return failure.New(err, "")
	}
	if p.store == nil {
		return nil
	}
	var known []status.OperationStatus
	if p.state != nil {
		known = status.StatusOf(p.state, nil).Operations
	}
	var inInbox []status.QueuedOperation
	err = p.listErr
	if err == nil {
		inInbox, err = SignedIn(ctx, p.inbox, MayWait(known, p.request.At))
	}
	if err != nil {
		return failure.New(p.Scrubber.Error(err), "make the state readable, and run the command again")
	}
	p.queued = append(p.queued, inInbox...)
	return nil
}

// findQueued finds the operation that a cancel names, if it is not on the watched branch.
func (p *preparer) findQueued() {
	if p.request.Kind != schema.OperationCancel || p.target.Named != nil {
		return
	}
	for _, op := range p.queued {
		if op.Metadata.Name == p.request.Target && op.Spec.ClusterRef.Name == p.target.Cluster.Name() {
			p.target.Named = op.TalosOperation
		}
	}
}

// refuseRepetition blocks a plan while an equal operation waits, because both would run.
func (p *preparer) refuseRepetition(plan *opplan.OperationPlan, draft *runop.Draft, now time.Time) {
	for _, equal := range runop.WaitingEquals(draft, p.state, p.queued, now) {
		if !p.knownToWait(equal) {
			plan.Warnings = append(plan.Warnings, fmt.Sprintf("operation %s does the same; if it has not run yet, both will", equal.Name))
			continue
		}
		next := "wait for it"
		if equal.Unseen != nil && equal.Unseen.Branch != "" {
			next = "merge branch " + equal.Unseen.Branch
		} else if p.Runner == remedy.NoAgent {
			next = "run it with 'ichor apply'"
		}
		if draft.Operation.Spec.Type().Target != schema.TargetOperation {
			next += fmt.Sprintf(", or first run 'ichor operation cancel %s --cluster %s'", equal.Name, p.target.Cluster.Name())
		}
		plan.Blockers = append(plan.Blockers, fmt.Sprintf("operation %s does the same and is still waiting; %s", equal.Name, next))
	}
	if op := p.interrupted(draft); op != nil {
		plan.Blockers = append(plan.Blockers, fmt.Sprintf("operation %s does the same and was interrupted; run 'ichor apply' to continue it", op.Name))
	}
}

// knownToWait reports whether an operation is yet to run. The lack of a record does not always show that.
func (p *preparer) knownToWait(op runop.Waiting) bool {
	switch {
	case op.Unseen == nil:
		return true
	case p.state != nil && p.state.RefusedMore > 0: // It may be among the refusals that are not listed.
		return false
	case op.Unseen.From == "inbox":
		return true
	case p.state == nil || p.state.OperationsFrom == "": // It may have run in another state.
		return false
	}
	// While the agent ignores Git, it cannot even cancel the operation, and the inbox is the only way.
	return ignoredDelivery(p.state, Git) == ""
}

// interrupted returns the operation that a draft would repeat, if no process is left to finish it.
func (p *preparer) interrupted(draft *runop.Draft) *clusterstate.OperationState {
	if p.Observe == nil || p.state == nil || draft.Target.Machine == nil {
		return nil
	}
	for _, op := range p.state.Operations {
		if op.Phase == clusterstate.OperationRunning && op.Action == p.request.Action && op.Target == draft.Target.Machine.Metadata.Name {
			return op
		}
	}
	return nil
}
