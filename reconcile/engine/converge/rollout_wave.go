package converge

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/canary"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/waves"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// beginWave changes the first machine of the queue, and the workers that may go with it. Their
// flights are created with their intents.
func (f *roller) beginWave(queue []*schema.TalosMachine) (calls []core.Action) {
	kind := func(m *schema.TalosMachine) core.ActionKind {
		return kindOf(f.states[m.Metadata.Name], f.In.Seen[m.Metadata.Name])
	}
	wave := queue[:1]
	if first := kind(queue[0]); first != core.ActConfirm {
		wave = waves.Next(f.Decision, f.wave(first == core.ActStage, func(m *schema.TalosMachine) bool { return kind(m) == first && f.ask(admit.Config, m).Admitted() }), queue)
	}
	for _, m := range wave {
		calls = appendCall(calls, f.change(m.Metadata.Name))
	}
	return calls
}

func (f *roller) wave(reboots bool, mayStart func(*schema.TalosMachine) bool) waves.Wave {
	return waves.Wave{Drains: reboots, MayStart: mayStart, Change: func(m *schema.TalosMachine) canary.Change { return canary.ConfigChange(f.In, m) }}
}

// refill starts further workers in the free slots of a wave that reboots. A live change takes about
// equally long on every worker. planned are the calls that this decision already has.
func (f *roller) refill(changed, staged []*schema.TalosMachine, planned []core.Action) (calls []core.Action) {
	running := core.Rollouts(f.Next)
	if f.yielded || !activity.Rollout.HasLock(f.Next) || !waves.MayRefill(f.Decision, running) ||
		!slices.ContainsFunc(running, func(flight clusterstate.Flight) bool { return rebooting(flight.Rollout) }) {
		return nil
	}
	started := func(m *schema.TalosMachine) bool {
		return f.Next.FlightOf(m.Metadata.Name).Rollout != nil || slices.ContainsFunc(planned, func(a core.Action) bool { return a.Machine == m.Metadata.Name })
	}
	wave := f.wave(true, func(m *schema.TalosMachine) bool { return f.ask(admit.Reboot, m).Admitted() })
	wave.Running = running
	if staged = slices.DeleteFunc(slices.Clone(staged), started); len(staged) > 0 {
		calls = f.beginDrains(waves.Next(f.Decision, wave, staged), true)
	} else if changed = slices.DeleteFunc(slices.Clone(changed), started); len(changed) > 0 && f.needsStaging(changed[0].Metadata.Name) {
		wave.MayStart = func(m *schema.TalosMachine) bool {
			return f.needsStaging(m.Metadata.Name) && f.ask(admit.Reboot, m).Admitted()
		}
		for _, m := range waves.Next(f.Decision, wave, changed) {
			calls = appendCall(calls, f.change(m.Metadata.Name))
		}
	}
	for n := range calls {
		calls[n].InWave = true
	}
	return calls
}

func appendCall(calls []core.Action, call *core.Action) []core.Action {
	if call == nil {
		return calls
	}
	return append(calls, *call)
}

// resumeWave gives each flight without a pending call its turn. Retries wait for the others.
func (f *roller) resumeWave() (calls []core.Action) {
	var retry *clusterstate.RolloutState
	overtaking := f.overtaking()
	for _, flight := range core.Rollouts(f.Next) {
		switch {
		case flight.Rollout == nil || flight.Intent != nil:
		case flight.Rollout == overtaking:
			calls = appendCall(calls, f.resume(flight.Rollout))
		case overtaking != nil:
			f.reportOvertaken(flight, overtaking)
		case retries(flight):
			retry = cmp.Or(retry, flight.Rollout)
		default:
			calls = appendCall(calls, f.resume(flight.Rollout))
		}
	}
	if retry != nil && !needsLock(f.Next) {
		calls = appendCall(calls, f.retryAlone(retry))
	}
	return calls
}

func retries(f clusterstate.Flight) bool {
	if f.Rollback != nil || f.Rollout == nil {
		return false
	}
	return phaseOf(f.Rollout) == awaitingRetry || phaseOf(f.Rollout) == awaitingDrain
}

// retryAlone continues with one retry of a wave that has finished, and returns the other retries to
// the queue. If a machine has stopped or rolls back, it returns them all.
func (f *roller) retryAlone(r *clusterstate.RolloutState) *core.Action {
	wave := core.Rollouts(f.Next)
	failed := slices.ContainsFunc(wave, func(mate clusterstate.Flight) bool { return !retries(mate) })
	for _, mate := range wave {
		if retries(mate) && (failed || mate.Rollout != r) {
			endRollout(f.Next, mate.Rollout)
		}
	}
	if failed {
		return nil
	}
	return f.resume(r)
}

// backsOut reports whether a machine must give up its drain. A rollback does so only for a cluster shutdown.
func (f *roller) backsOut(r *clusterstate.RolloutState) bool {
	if core.QueuedShutdown(f.Next) != nil {
		return true
	}
	if f.In.Frozen(f.Next) && !admit.RebootsInFreeze(f.Decision, r.Machine) {
		return true
	}
	manual := f.In.Cluster.Object.Spec.Rollout.RebootPolicy() == schema.RebootsManual
	return manual || !rollsBack(f.Next, r.Machine) && waves.BacksOut(f.Decision, core.Rollouts(f.Next), r.Machine)
}

// uncordonBesideWave adds the calls that uncordon the machines which have left a wave. The wave
// keeps the lock meanwhile, and its drains may need those machines.
func uncordonBesideWave(d *steps.Decision) {
	holdsLock := activity.Upgrade.HasLock(d.Next) || activity.Rollout.HasLock(d.Next)
	if !holdsLock || d.Etcd.ReadOnly() || slices.ContainsFunc(d.Plan.Actions, func(a core.Action) bool { return !a.InWave && !core.Idempotent(a.Kind) }) {
		return
	}
	for n, left := range d.Next.Cordons {
		if f := d.Next.FlightOf(left.Machine); f.Intent != nil || f.Node != nil || f.Rollback != nil || core.Advances(f.Rollout) {
			continue
		}
		if call := uncordonLeftover(d, left.Machine, &d.Next.Cordons[n].Evacuation); call != nil {
			d.Plan.Actions = append(d.Plan.Actions, *call)
			d.Plan.Busy = true
			for n := range d.Plan.Actions {
				d.Plan.Actions[n].InWave = true
			}
		}
	}
}

// runningRollout returns the rollout on any machine where it has neither stopped nor failed to drain, or nil.
func runningRollout(s *clusterstate.State) *clusterstate.RolloutState {
	return core.FindRollout(s, func(r *clusterstate.RolloutState) bool { return r.Stopped == diag.None && !core.DrainFailed(r) })
}
