package reconcile

import (
	"context"
	"errors"
	"slices"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/decide"
)

// decideWithWorkloads reads the workloads that a plan asks for, and decides again. A machine whose
// check passes lets the next one start, which needs another read. Each read covers more, so this ends.
func (w *worker) decideWithWorkloads(ctx context.Context, desired Cluster, in *core.Input, plan Plan) Plan {
	for !plan.NeedWorkloads.Empty() {
		in.Workloads.Query = in.Workloads.Query.Merge(plan.NeedWorkloads)
		w.readWorkloads(ctx, desired, &in.Workloads)
		plan = decide.Decide(*in)
	}
	return plan
}

func (w *worker) readWorkloads(ctx context.Context, desired Cluster, into *core.Workloads) {
	api, problem := w.kubernetes(ctx, desired)
	if into.Problem = problem; problem != "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, kubernetesLook)
	defer cancel()
	var err error
	if into.View, err = api.Workloads(ctx, into.Query); err != nil {
		into.Problem, into.Readable = w.agent.scrubber.Text(err.Error()), !errors.Is(err, errors.ErrUnsupported)
	}
}

// testingRegistry reports whether the workload check of any cluster awaits a pull, whose result only this process would know.
func (a *Agent) testingRegistry() bool {
	return slices.ContainsFunc(a.current(), func(w *worker) bool {
		r := w.report()
		if r.State == nil || r.Blocked {
			return false
		}
		return r.State.Trial != nil && w.jobs.awaited
	})
}
