package forecast

import (
	"maps"
	"math"
	"slices"

	"ichor.maesh.dev/reconcile/internal/converge"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// part holds what narrow set aside, for widen to restore.
type part struct {
	machines []*schema.TalosMachine // all machines of the cluster
	memories map[string]*statefile.MachineState
	seen     map[string]core.Seen
	window   bool // whether a window for reboots was open
}

// narrow sets aside the workers that are not due soon, if only a rollout is in progress.
func (f *forecaster) narrow() {
	all := f.in.Cluster.Machines
	if !rollingOnly(f.in.State) {
		return
	}
	p := &part{machines: all, memories: map[string]*statefile.MachineState{}, seen: map[string]core.Seen{}, window: f.windowOpen()}
	var kept, aside []*schema.TalosMachine
	// Keeping sqrt(n) workers balances the size of the subset against the number of full passes.
	turns := int(math.Ceil(math.Sqrt(float64(len(all)))))
	for _, m := range all {
		waits, inLine := f.standsBy(m, p.window)
		if inLine {
			turns-- // The machines are in rollout order.
			waits = turns < 0
		}
		if waits {
			aside = append(aside, m)
		} else {
			kept = append(kept, m)
		}
	}
	if len(aside) <= len(kept) {
		return
	}
	state := *f.in.State
	state.Machines = maps.Clone(state.Machines)
	for _, m := range aside {
		name := m.Metadata.Name
		f.in.Aside().Add(&f.in, m)
		p.memories[name] = state.Machines[name]
		delete(state.Machines, name)
		if seen, looked := f.world.seen[name]; looked {
			p.seen[name] = seen
			delete(f.world.seen, name)
		}
	}
	f.in.Cluster.Machines, f.in.State, f.in.Seen, f.part = kept, &state, f.world.observe(), p
}

// widen undoes narrow.
func (f *forecaster) widen() {
	if f.part == nil {
		return
	}
	state := *f.in.State
	state.Machines = maps.Clone(state.Machines)
	maps.Copy(state.Machines, f.part.memories)
	maps.Copy(f.world.seen, f.part.seen)
	f.in.Cluster.Machines, f.in.State, f.in.Seen, *f.in.Aside(), f.part = f.part.machines, &state, f.world.observe(), core.AsideWorkers{}, nil
}

// rollingOnly reports whether an active rollout is the cluster's only pending work.
func rollingOnly(s *statefile.State) bool {
	return s.Origin != "" && s.Bootstrap != nil && !s.Bootstrap.Done.IsZero() && len(s.Joins) == 0 && len(s.Cordons) == 0 && s.Upgrade == nil &&
		s.Rollout != nil && s.Rollout.Stopped == "" &&
		!slices.ContainsFunc(s.Operations, func(op *statefile.OperationState) bool { return !op.Phase.Over() })
}

// standsBy reports whether a machine is idle while others roll out, and whether it is queued.
func (f *forecaster) standsBy(m *schema.TalosMachine, window bool) (waits, inLine bool) {
	state, name := f.in.State, m.Metadata.Name
	seen := f.in.Seen[name]
	if core.IsControlPlane(m) || name == state.Rollout.Machine || name == state.AgentOn || seen.Mode == talos.ModeMaintenance ||
		seen.Etcd.MemberID != 0 || state.Machines[name] == nil {
		return false, false
	}
	switch state.Machines[name].Ready.Reason {
	case "RollingOut":
		return false, false
	case "RebootRequired":
		policy := f.in.Cluster.Object.Spec.Rollout.RebootPolicy()
		return policy == schema.RebootsManual || policy == schema.RebootsWindow && !window, false
	case "ChangePending":
		inOrder := converge.TurnOf(&f.in, state, m) == converge.WorkerTurn
		return inOrder, inOrder
	}
	return true, false
}

func (f *forecaster) windowOpen() bool {
	open, _ := f.in.WindowOpen(f.in.State)
	return open
}

// enough reports whether a plan for the subset holds for all machines: it acts and passes the gate.
func (f *forecaster) enough(plan core.Plan) bool {
	refusal := f.refusals(plan.Next)
	return len(plan.Actions) > 0 && f.windowOpen() == f.part.window &&
		!slices.ContainsFunc(plan.Actions, func(a core.Action) bool {
			// These come after every other worker, including those that were put aside.
			last := a.Kind == core.ActUpdateNode || a.Machine == plan.Next.AgentOn
			return last || refusal(a) != ""
		})
}
