package status

import (
	"slices"
	"time"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/readout"
)

// RestTimer adds up the time that a run has spent in each Rest since its last progress.
//
// Only something that happens for the first time is progress. A commit has a finite number of such
// events and every Rest has a limit, so a run ends even if a machine flaps or a call is retried forever.
type RestTimer struct {
	// longestPass is the most that one pass counts, because the process may have been suspended.
	longestPass time.Duration
	// reached has keys of the types plannedCall, machineReason, failedAttempt and operationStep.
	reached map[any]bool
	spent   map[Rest]time.Duration
	current Rest
	entered time.Time
}

type plannedCall struct {
	kind                              core.ActionKind
	machine, digest, image, operation string
}

type machineReason struct{ machine, reason string }

type failedAttempt struct {
	machine string
	number  int
}

type operationStep struct{ digest, step string }

// countedAttempts is how many failed attempts on one machine are progress towards an outcome.
const countedAttempts = 3

// NewRestTimer returns the timer for one cluster in one run.
func NewRestTimer(timing core.Timing) *RestTimer {
	return &RestTimer{longestPass: timing.Patience, reached: map[any]bool{}, spent: map[Rest]time.Duration{}}
}

// NoteProgress restarts all waits if a decision has anything new, and reports whether it has. The
// zero Plan has nothing.
func (t *RestTimer) NoteProgress(plan core.Plan) bool {
	if plan.Next == nil {
		return false
	}
	known := len(t.reached)
	for _, a := range slices.Concat(plan.Actions, plan.Jobs) {
		t.reach(plannedCall{a.Kind, a.Machine, a.Digest, a.Image, a.Operation})
	}
	for name, m := range plan.Next.Machines {
		t.reach(machineReason{name, readout.Of(m.Ready).Reason})
	}
	for _, f := range plan.Next.Flights {
		if r := f.Rollout; r != nil {
			t.reach(failedAttempt{r.Machine, min(r.Failures, countedAttempts)})
		}
	}
	for _, op := range plan.Next.Operations {
		t.reach(operationStep{op.Digest, op.Step})
	}
	return len(t.reached) > known
}

func (t *RestTimer) reach(event any) {
	if !t.reached[event] {
		t.reached[event] = true
		clear(t.spent)
	}
}

// Enter records the Rest after a pass.
func (t *RestTimer) Enter(rest Rest, now time.Time) {
	if _, running := t.spent[t.current]; running {
		t.spent[t.current] += min(max(0, now.Sub(t.entered)), t.longestPass)
	}
	if _, running := t.spent[rest]; !running {
		t.spent[rest] = 0
	}
	t.current = rest
	t.entered = now
}

// Expired reports whether the current Rest has reached its limit.
func (t *RestTimer) Expired() bool { return t.spent[t.current] >= t.current.Limit }

// GivesUpAt returns when the current Rest expires unless there is progress. It is zero if it has expired,
// and for Ichor's own work, whose steps time out earlier.
func (t *RestTimer) GivesUpAt() time.Time {
	if t.Expired() || t.current.For == core.OwnWork {
		return time.Time{}
	}
	return t.entered.Add(t.current.Limit - t.spent[t.current])
}
