package converge

import (
	"slices"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// beginWave changes the first machine of the queue, and the workers that may go with it. Their
// flights are created with their intents.
func (f *roller) beginWave(queue []*schema.TalosMachine) steps.Result {
	kind := func(m *schema.TalosMachine) core.ActionKind {
		return kindOf(f.states[m.Metadata.Name], f.In.Seen[m.Metadata.Name])
	}
	change := map[core.ActionKind]steps.Change{core.ActTry: steps.LiveChange, core.ActStage: steps.RebootChange}[kind(queue[0])]
	wave := steps.NextWave(f.Decision, change, queue, func(m *schema.TalosMachine) bool { return kind(m) == kind(queue[0]) && f.mayNotRoll(m) == "" })
	if len(wave) == 1 {
		return steps.Result{Action: f.change(wave[0].Metadata.Name)}
	}
	var calls []core.Action
	for _, m := range wave {
		call := configAction(f.In, kind(m), m.Metadata.Name, f.In.Seen[m.Metadata.Name])
		call.InWave = true
		calls = append(calls, *call)
	}
	return steps.Calls(calls)
}

// advanceWave continues with the workers of a wave. Retries and rollbacks wait until the others
// have finished, and then run one at a time.
func (f *roller) advanceWave() steps.Result {
	r := steps.AdvanceWave(f.Decision, func() (r steps.Result) {
		if f.Next.Rollback == nil && !retries(f.Next.Rollout) {
			r.Action, _ = f.resume()
		}
		r.Active = f.Next.Rollback == nil && f.Next.Rollout != nil && f.Next.Rollout.Stopped == "" && !retries(f.Next.Rollout)
		return r
	})
	if !r.Active && r.Action == nil && len(f.Next.Flights) > 0 {
		endWave(f.Next)
	}
	return r
}

func retries(r *statefile.RolloutState) bool {
	return r != nil && r.Stopped == "" && (r.Phase == core.PhaseAgain || r.Phase == core.PhaseLater)
}

// endWave hands the most urgent flight that is left to the rollout of one machine. Stopped flights
// and further rollbacks stay. Further retries return to the queue.
func endWave(s *statefile.State) {
	n := slices.IndexFunc(s.Flights, func(f statefile.Flight) bool { return f.Rollback != nil })
	if n < 0 && s.Rollout == nil {
		n = max(0, slices.IndexFunc(s.Flights, func(f statefile.Flight) bool { return !core.Stopped(f).None() }))
	}
	if n >= 0 {
		core.LeaveWave(s, s.Flights[n].Machine())
	}
	for _, name := range core.Wave(s) {
		core.Focus(s, name, func() {
			if s.Rollback == nil && retries(s.Rollout) {
				endRollout(s)
			}
		})
	}
}
