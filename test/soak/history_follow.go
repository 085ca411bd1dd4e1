package soak

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/contract"
)

// errMoreThanOperation stands for the question that --follow asks before it does other work too.
var errMoreThanOperation = errors.New("the run would do more than the operation")

// foregroundCommands returns the commands of a user without an agent. It follows a new operation
// once, and always runs 'ichor apply' next.
func (w *World) foregroundCommands() func(context.Context, *process) {
	var followed atomic.Bool
	return func(ctx context.Context, p *process) {
		c, op := w.newOperation()
		if followed.Swap(false) || op == nil {
			w.runApply(ctx, p)
			return
		}
		followed.Store(true)
		_, err := w.followOperation(ctx, p, c, op)
		if !p.isDead() {
			w.say("%s has followed %s: %v", p.id, op.Metadata.Name, err)
		}
	}
}

func (w *World) fleetAt(commit string) *schema.Fleet {
	revision, err := w.git.At(commit)
	if err != nil {
		return &schema.Fleet{}
	}
	fleet, _ := schema.Load(revision.Tree, []string{"."})
	return fleet
}

// newOperation returns an operation in Git that no state has and that needs no later commit, or nil.
func (w *World) newOperation() (*cluster, *schema.TalosOperation) {
	operations := w.fleetAt(w.git.Tip()).Operations
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range w.clusters {
		state := w.stateOf(c.Name)
		if state == nil || state.OperationsFrom == "" {
			continue
		}
		for _, op := range operations {
			known := slices.ContainsFunc(state.Operations, func(o *clusterstate.OperationState) bool { return o.Name == op.Metadata.Name })
			if !known && op.Spec.ClusterRef.Name == c.Name && runsAtApplied(op.Spec, state) {
				return c, op
			}
		}
	}
	return nil, nil
}

func runsAtApplied(spec schema.OperationSpec, state *clusterstate.State) bool {
	if node := spec.Node; node != nil {
		return node.Action != schema.ActionUpgrade && node.Action != schema.ActionRetry && state.Machines[node.MachineRef.Name] != nil
	}
	return spec.Kind == schema.OperationEtcdBackup || spec.Kind == schema.OperationEtcdRestore
}

// followOperation does what --yes --follow does: it runs one operation against the applied commit.
// It returns what the contract refused.
func (w *World) followOperation(ctx context.Context, p *process, c *cluster, op *schema.TalosOperation) ([]contract.Disruption, error) {
	w.mu.Lock()
	applied := w.stateOf(c.Name).Revision.Applied
	p.only = c
	w.mu.Unlock()
	run := reconcile.Run{Commit: applied, OperationsFrom: w.git.Tip(), Clusters: []string{c.Name}, Operations: []string{operation.Digest(op.Raw)}}
	report, err := w.planRun(ctx, c, run)
	if err != nil || len(report.Clusters) == 0 {
		return nil, err
	}
	planned := report.Clusters[0]
	others := slices.ContainsFunc(planned.Operations, func(o plan.Operation) bool { return o.Name != op.Metadata.Name && !o.OnlyWaits })
	if others || len(planned.Terms.InProgress) > 0 {
		return nil, errMoreThanOperation
	}
	terms := contract.New(planned.Terms.OnlyFor(run.Operations...))
	run.Contracts = map[string]*contract.Contract{c.Name: terms}
	run.Progress = func(reconcile.ClusterReport) {
		if time.Since(p.started) > w.scaled(applyTimeout) {
			p.terminate("because other work waits")
		}
	}
	ended, err := p.agent.ApplyRun(ctx, run)
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, report := range ended.Clusters {
		if report.Blocked || report.State == nil {
			continue
		}
		w.monitor.reports.checked["operation against the applied commit"]++
		if now := report.State.Revision.Applied; now != applied {
			w.monitor.violate(ruleContract, "the run of operation %s applied commit %.12s", op.Metadata.Name, now)
		}
	}
	return terms.Refused(), err
}
