package decidetest

import (
	"context"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/test/model"
)

// jobResult answers a probe pod and the dry run of a drain at once. No other job ends.
func (m *Scripted) jobResult(job core.Action) core.JobResult {
	if job.Kind == core.ActProbePod {
		return core.JobResult{Done: true}
	}
	if job.Kind != core.ActPreviewDrain {
		return core.JobResult{}
	}
	refused, err := model.Kubernetes{Client: m.Client()}.PreviewDrain(context.Background(), m.Nodes[job.Machine].Node.Node, job.Force)
	switch {
	case err != nil:
		return core.JobResult{Failure: err.Error()}
	case !refused.Done():
		return core.JobResult{Failure: refused.Sentence()}
	}
	return core.JobResult{Done: true}
}
