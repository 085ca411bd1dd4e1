package reconcile

import (
	"context"
	"strings"

	"ichor.maesh.dev/reconcile/decide"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
)

// observe gathers the facts that every decision needs.
func (w *worker) observe(ctx context.Context, desired core.Cluster, state, next *clusterstate.State, operations *core.Operations) (core.Input, error) {
	identities, err := w.agent.keys.identities()
	if err != nil {
		return core.Input{}, trouble("IdentityUnusable", "cannot use the age identity: %w", err)
	}
	w.secrets.publishFiles(w.revision.contents())
	w.secrets.publishMachines(state)
	w.machines.renewComparer(desired, identities)
	desired.RenderedEndpoint = w.machines.comparer().Endpoint()
	sending := w.calls.stillSending() // Before settleUnsent: a call that ends in between is still awaited.
	w.calls.settleUnsent(next)
	age := w.writer.age()
	in := core.Input{Cluster: desired, State: next, WriterAge: &age, Timing: w.timing, TrustedNetworks: w.agent.trusted, Mark: w.agent.mark,
		Sending: sending, Deferred: w.calls.stillDeferred(), Operations: operations, Restore: w.restores.view(), NodeName: nodeNameIn(w.agent.config.NodeName, w.name),
		LocalAddresses: localAddresses(), RecoverFlags: w.agent.config.RecoverFlags, StateEndpoint: w.agent.config.StateEndpoint}
	in.NextBundle, in.OnlyOperations = w.secrets.next(w.revision.contents()), w.onlyOperations
	in.Foreground = w.mode.runner == statefile.RunnerApply
	in.Workloads.Readable = w.agent.config.OpenKubernetes != nil
	w.history.explainHolds(ctx, state, &in)
	in.SetAges(w.known.Update(state, w.clocks.Now()))
	w.promotion.observe(ctx, &in, identities)
	in.SetPrevious(w.machines.previous(state))
	in.Unlisted = w.contract.Refused()
	in.SetJobResults(w.calls.jobResults())
	err = w.machines.look(ctx, desired, core.Targets(desired, state), &in)
	return in, err
}

// decide makes a decision. One that depends on the storage systems is repeated if those have changed.
func (w *worker) decide(ctx context.Context, state *clusterstate.State, in *core.Input) (core.Plan, error) {
	plan, err := w.decideWithFacts(ctx, state, in)
	if err != nil || !plan.NeedStorage || !w.probes.renewStorage(ctx, in) {
		return plan, err
	}
	in.Gates.View = nil
	return w.decideWithFacts(ctx, state, in)
}

// decideWithFacts makes a decision. If that asks for more facts, it adds them to the input and decides again.
func (w *worker) decideWithFacts(ctx context.Context, state *clusterstate.State, in *core.Input) (core.Plan, error) {
	desired := in.Cluster
	plan := decide.Decide(*in)
	if plan.NeedKubernetes && in.Kubernetes == nil {
		in.Kubernetes = w.kube.look(ctx, desired, in)
		plan = decide.Decide(*in)
	}
	plan = w.decideWithWorkloads(ctx, desired, in, plan)
	if plan.NeedGates {
		in.Gates.View = w.kube.observeGates(ctx, in, plan.Next)
		plan = w.decideWithWorkloads(ctx, desired, in, decide.Decide(*in))
	}
	if plan.NeedBackups {
		listing := w.backups.list(ctx, desired)
		in.Backups = &listing
		// Listing may take long, and what hangs on it must rest on what the machines show now.
		if err := w.machines.look(ctx, desired, core.Targets(desired, state), in); err != nil {
			return core.Plan{}, err
		}
		plan = w.decideWithWorkloads(ctx, desired, in, decide.Decide(*in))
	}
	if w.probes.checkBeforeChange(ctx, in, plan) {
		plan = w.decideWithWorkloads(ctx, desired, in, decide.Decide(*in))
	}
	return plan, nil
}

// nodeNameIn is the Node that the agent runs on as far as it may be one of this cluster's.
func nodeNameIn(name, cluster string) string {
	of, node, told := strings.Cut(name, "/")
	switch {
	case !told:
		return name
	case of == cluster:
		return node
	}
	return ""
}

// decideWithWorkloads reads the workloads that a plan asks for, and decides again. A machine whose
// check passes lets the next one start, which needs another read. Each read covers more, so this ends.
func (w *worker) decideWithWorkloads(ctx context.Context, desired core.Cluster, in *core.Input, plan core.Plan) core.Plan {
	for !plan.NeedWorkloads.Empty() {
		in.Workloads.Query = in.Workloads.Query.Merge(plan.NeedWorkloads)
		w.kube.readWorkloads(ctx, desired, &in.Workloads)
		w.probes.readKernels(ctx, in)
		plan = decide.Decide(*in)
	}
	return plan
}
