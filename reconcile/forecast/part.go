package forecast

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/canary"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos"
)

// minTurns is how many queued workers a subset holds at first.
const minTurns = 4

// part holds what narrow set aside, for widen to restore.
type part struct {
	machines []*schema.TalosMachine // all machines of the cluster
	queue    []*schema.TalosMachine // the workers set aside that await their turn, in rollout order
	memories map[string]*clusterstate.MachineState
	seen     map[string]core.Seen
	window   bool // whether a window for reboots was open
}

// narrow sets aside the workers that are not due soon, if only a rollout is in progress.
func (f *forecaster) narrow() {
	all := f.in.Cluster.Machines
	if !rollingOnly(f.in.State) {
		return
	}
	// Blocked workers can fill the subset, so it grows each time that it has to be made again.
	// sqrt(n) balances its size against the number of full passes.
	f.turns = min(max(minTurns, 2*f.turns), int(math.Ceil(math.Sqrt(float64(len(all))))))
	window := f.windowOpen()
	busy, queued, idle := f.classify(window)
	due := min(f.turns, len(queued))
	kept, queue := slices.Concat(busy, queued[:due]), queued[due:]
	if len(idle)+len(queue) <= len(kept) {
		return
	}
	f.part = &part{machines: all, queue: queue, memories: map[string]*clusterstate.MachineState{}, seen: map[string]core.Seen{}, window: window}
	f.exchange(kept, slices.Concat(idle, queue), nil)
}

// advance replaces the workers that have had their turn with the next ones in the queue. The subset
// keeps its size, so a rollout takes linear time.
func (f *forecaster) advance() {
	p := f.part
	busy, queued, idle := f.classify(p.window)
	if len(idle) == 0 {
		return
	}
	due := min(max(0, f.turns-len(queued)), len(p.queue))
	f.exchange(slices.Concat(busy, queued), idle, p.queue[:due])
	p.queue = p.queue[due:]
}

// classify divides the current machines by standsBy. The queued workers are in rollout order.
func (f *forecaster) classify(window bool) (busy, queued, idle []*schema.TalosMachine) {
	for _, m := range f.in.Cluster.Machines {
		switch waits, inLine := f.standsBy(m, window); {
		case inLine:
			queued = append(queued, m)
		case waits:
			idle = append(idle, m)
		default:
			busy = append(busy, m)
		}
	}
	slices.SortStableFunc(queued, func(a, b *schema.TalosMachine) int {
		return cmp.Compare(converge.TurnOf(&f.in, f.in.State, a), converge.TurnOf(&f.in, f.in.State, b))
	})
	return busy, queued, idle
}

// exchange sets aside the leaving machines, and makes the subset of those kept and returning.
func (f *forecaster) exchange(kept, leaving, returning []*schema.TalosMachine) {
	p, state := f.part, *f.in.State
	state.Machines = maps.Clone(state.Machines)
	for _, m := range leaving {
		f.in.Aside().Add(&f.in, m)
		move(p.memories, state.Machines, m.Metadata.Name)
		move(p.seen, f.world.seen, m.Metadata.Name)
	}
	for _, m := range returning {
		move(state.Machines, p.memories, m.Metadata.Name)
		move(f.world.seen, p.seen, m.Metadata.Name)
	}
	// A map does not shrink, and cloning it costs as much as its largest size.
	state.Machines, f.world.seen = maps.Collect(maps.All(state.Machines)), maps.Collect(maps.All(f.world.seen))
	f.in.Cluster.Machines, f.in.State, f.in.Seen = slices.Concat(kept, returning), &state, f.world.observe()
	core.SortMachines(f.in.Cluster.Machines)
	for _, m := range returning {
		f.in.Aside().Remove(&f.in, m)
	}
}

// move moves an entry, if it exists, from one map to another.
func move[V any](to, from map[string]V, name string) {
	if value, found := from[name]; found {
		to[name] = value
		delete(from, name)
	}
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
func rollingOnly(s *clusterstate.State) bool {
	return s.Origin != "" && core.Bootstrapped(s) && len(s.Joins) == 0 && len(s.Cordons) == 0 && s.Upgrade == nil &&
		len(s.Wave()) == 0 && core.AnyRollout(s) != nil && core.AnyRollout(s).Stopped == diag.None &&
		!slices.ContainsFunc(s.Operations, func(op *clusterstate.OperationState) bool { return !op.Phase.Over() })
}

// standsBy reports whether a machine is idle while others roll out, and whether it is queued.
func (f *forecaster) standsBy(m *schema.TalosMachine, window bool) (waits, inLine bool) {
	state, name := f.in.State, m.Metadata.Name
	seen := f.in.Seen[name]
	if core.IsControlPlane(m) || name == core.AnyRollout(state).Machine || name == state.AgentOn || seen.Mode == talos.ModeMaintenance ||
		seen.Etcd.MemberID != 0 || state.Machines[name] == nil || canary.Is(state, name) {
		return false, false
	}
	switch readout.Of(state.Machines[name].Ready).Reason {
	case "RollingOut":
		return false, false
	case "RebootRequired":
		policy := f.in.Cluster.Object.Spec.Rollout.RebootPolicy()
		return policy == schema.RebootsManual || policy == schema.RebootsWindow && !window, false
	case "ChangePending":
		turn := converge.TurnOf(&f.in, state, m)
		inOrder := turn == converge.LiveWorkerTurn || turn == converge.WorkerTurn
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
