package submit

import (
	"slices"
	"time"

	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// defaultLife returns how long the operation may wait to start if the user has not chosen that.
func (p *preparer) defaultLife() time.Duration {
	if p.startsRestore() && !p.needsReview() {
		return ops.RestoreLife
	}
	return runop.DefaultLife
}

// startsRestore reports whether the operation is a restore, or resumes one that has changed nothing yet.
func (p *preparer) startsRestore() bool {
	if p.request.Kind != schema.OperationResume || p.state == nil {
		return p.request.Kind == schema.OperationEtcdRestore
	}
	return slices.ContainsFunc(p.state.Operations, func(op *clusterstate.OperationState) bool {
		return op.Name == p.request.Target && op.Kind == string(schema.OperationEtcdRestore) && !op.Marked
	})
}

func (p *preparer) needsReview() bool {
	toOtherBranch := p.request.Destination == Git && p.request.Branch != "" && p.request.Branch != p.Workspace.Watched
	return toOtherBranch || p.request.MergedByHand
}
