package status

import (
	"time"

	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

// conditionStalled marks the machines whose wait has outlasted its limit. Its reason is that of the wait.
const conditionStalled = "Stalled"

// StallWatch turns a wait into a problem once the cluster has made no progress for the wait's limit.
// It is the only place that does so. The zero value is ready for use.
type StallWatch struct {
	// timer is nil while nothing waits. It belongs to the writer with this epoch.
	timer *RestTimer
	epoch uint64
	// since is when the stall began, or nil if there is none.
	since *time.Time
	// unfinished times the changes that no work completes.
	unfinished unfinishedWatch
}

// Mark sets or clears the condition Stalled in the next state of a plan, which was decided from stored.
func (w *StallWatch) Mark(stored *clusterstate.State, plan core.Plan, limits Limits, now time.Time) {
	waits := limitedWaits(plan.Next, plan.Waits)
	if len(waits) == 0 {
		*w = StallWatch{unfinished: w.unfinished}
	} else {
		w.advance(stored, plan, limits, now)
	}
	overdue := w.unfinished.advance(plan, len(waits) > 0, limits, now)
	for name, m := range plan.Next.Machines {
		if wait, waiting := waits[name]; waiting && w.since != nil {
			m.Conditions.Set(wait.Condition(conditionStalled, *w.since))
		} else if stall, is := overdue[name]; is {
			m.Conditions.Set(stall)
		} else {
			m.Conditions.Drop(conditionStalled)
		}
	}
}

func (w *StallWatch) advance(stored *clusterstate.State, plan core.Plan, limits Limits, now time.Time) {
	if w.timer == nil || w.epoch != stored.Writer.Epoch {
		// A new process inherits a stall, and repeating the calls of the last one is no progress.
		*w = StallWatch{timer: NewRestTimer(limits.Timing), epoch: stored.Writer.Epoch, since: stalledSince(stored), unfinished: w.unfinished}
		w.timer.NoteProgress(core.Plan{Next: stored, Actions: plan.Actions, Jobs: plan.Jobs})
	}
	if w.timer.NoteProgress(plan) {
		w.since = nil
	}
	rest := limits.beforeStall(plan.Next, plan.Waits)
	w.timer.Enter(rest, now)
	if w.since == nil && w.timer.Expired() {
		w.since = new(core.Stamp(now.Add(-rest.Limit)))
	}
}

// hasTimeout reports whether a step is under way that fails by itself if it takes too long.
func hasTimeout(s *clusterstate.State, waits core.Waits) bool {
	return waits.LongestLimit() > 0 || workAdvances(s) || preparing(s, waits)
}

// stalledSince returns the start of the stall of work that a state records, or nil.
func stalledSince(s *clusterstate.State) *time.Time {
	for _, m := range s.Machines {
		if c := readout.Find(m, conditionStalled); c != nil && reason.WaitOf(c.Reason) != nil {
			return new(c.Since)
		}
	}
	return nil
}

// DropEndedStalls clears the condition Stalled of the machines that an observation no longer shows
// waiting. It is for a reader, which cannot time a wait itself.
func DropEndedStalls(s *clusterstate.State, waits core.Waits) {
	remaining := limitedWaits(s, waits)
	unfinished := unfinishedChanges(s, waits, len(remaining) > 0)
	for name, m := range s.Machines {
		if c := readout.Find(m, conditionStalled); c != nil && remaining[name].Reason != c.Reason && unfinished[name].Reason != c.Reason {
			m.Conditions.Drop(conditionStalled)
		}
	}
}
