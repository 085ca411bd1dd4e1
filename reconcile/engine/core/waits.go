package core

import (
	"cmp"
	"slices"
	"time"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Awaited is who or what can end a wait.
type Awaited int

const (
	// OwnWork is other work of the agent, which has its own wait if it cannot advance.
	OwnWork Awaited = iota + 1
	// Time ends the wait, by a retry or a deadline.
	Time
	// Recovery is that of a machine or of etcd. It may never come.
	Recovery
	// Person includes the windows, freezes and soaks that a person has declared.
	Person
)

// WaitKind is the part of the work that waits.
type WaitKind int

const (
	// ForStep is a step of a change or an operation that has begun.
	ForStep WaitKind = iota
	// ForAdmission is a step that admission has not let start.
	ForAdmission
	// ForGate is a health gate that is closed, and ForGateHold one that must stay open.
	ForGate
	ForGateHold
	// ForWorkloads is the workload check of a machine, or the settling time of the cluster.
	ForWorkloads
	// ForRetry is the delay before failed work is repeated.
	ForRetry
)

// Wait is a step that a decision could not start or finish. Deadlines, stalls, the end of a
// foreground run and the polling rate derive from it.
type Wait struct {
	Kind WaitKind
	// Machine is empty for a step of the whole cluster.
	Machine string
	// Message is what the step waits for, and its remedies are the exits. It defaults to the machine's status.
	Message diag.Message
	EndedBy Awaited
	// Since is when the wait began, and Limit how long it may last. Without a limit, it ends as a
	// stall, or by an exit.
	Since time.Time
	Limit time.Duration
	// Age is the monotonic time since it began.
	Age time.Duration
}

// Expired reports whether the wait has reached its limit.
func (w Wait) Expired() bool { return w.Limit > 0 && w.Age >= w.Limit }

// Running reports whether the wait has a limit, and has not reached it.
func (w Wait) Running() bool { return w.Age < w.Limit }

// Deadline returns when a wait with a limit expires. It is for display, because the clock may be set.
func (w Wait) Deadline() time.Time { return w.Since.Add(w.Limit) }

// RecordWaitsIn sets where Await records.
func (in *Input) RecordWaitsIn(waits *Waits) { in.waits = waits }

// Await records a wait with a limit, and returns it with its age. The step must decide by the
// result, so that it times out at the deadline that is shown. EndedBy defaults to Time.
func (in *Input) Await(w Wait) Wait {
	if !w.Since.IsZero() {
		w.Age = max(w.Age, in.Elapsed(w.Since))
	}
	return in.AwaitAged(w)
}

// AwaitAged is Await for a wait whose age the step has measured, because ending early would be unsafe.
func (in *Input) AwaitAged(w Wait) Wait {
	w.EndedBy = cmp.Or(w.EndedBy, Time)
	if in.waits != nil {
		in.waits.Add(w)
	}
	return w
}

// AwaitStep is Await for a step on one machine.
func (in *Input) AwaitStep(machine string, since time.Time, limit time.Duration) Wait {
	return in.Await(Wait{Machine: machine, Since: since, Limit: limit})
}

// AwaitCall is Await for the effect of a call.
func (in *Input) AwaitCall(intent clusterstate.Intent, limit time.Duration) Wait {
	return in.Await(Wait{Machine: intent.Machine, Since: intent.At, Limit: limit, Age: in.IntentAge(intent)})
}

// Waits is what keeps a decision from doing more. It is not stored.
type Waits struct {
	Steps []Wait
	// Preparing is set while a step waits for its images, its snapshot or another background call.
	Preparing bool
	// Declared is set while a step waits as the user has asked: for manual reboots, a window, a freeze or a soak.
	Declared bool
	// NotBefore is the earliest end of such a wait, or zero. ForUpstream is set if another cluster must go first, and can.
	NotBefore   time.Time
	ForUpstream bool
	// EtcdNeedsPerson is set if etcd cannot start by itself, so that no machine can become Ready.
	EtcdNeedsPerson bool
}

// Add records a wait.
func (w *Waits) Add(wait Wait) { w.Steps = append(w.Steps, wait) }

// Refusal returns why admission has refused a machine in this decision, or diag.None.
func (w Waits) Refusal(machine string) diag.Message {
	admissions := xslices.Filter(w.Steps, func(step Wait) bool { return step.Kind == ForAdmission })
	return Waits{Steps: admissions}.Of(machine)
}

// Of returns what a machine waits for in this decision, or diag.None if no wait has a message. Of
// several waits, it returns the first one for something other than the agent's own work.
func (w Waits) Of(machine string) diag.Message {
	queued := diag.None
	for _, step := range w.Steps {
		if step.Machine != machine || step.Message == diag.None {
			continue
		}
		if step.EndedBy != OwnWork {
			return step.Message
		}
		if queued == diag.None {
			queued = step.Message
		}
	}
	return queued
}

// Any reports whether any step has such a wait, which has not expired.
func (w Waits) Any(endedBy Awaited) bool {
	return slices.ContainsFunc(w.Steps, func(step Wait) bool { return step.EndedBy == endedBy && !step.Expired() })
}

// Runs reports whether a wait of that kind has yet to reach its limit.
func (w Waits) Runs(kind WaitKind) bool {
	return slices.ContainsFunc(w.Steps, func(step Wait) bool { return step.Kind == kind && step.Running() })
}

// LongestLimit returns the longest limit of a step under way, or zero. The delay of a retry is none.
func (w Waits) LongestLimit() (longest time.Duration) {
	for _, step := range w.Steps {
		if step.Kind != ForRetry && step.Running() {
			longest = max(longest, step.Limit)
		}
	}
	return longest
}

// Sooner returns the time until the next wait expires, if that is less than interval.
func (w Waits) Sooner(interval time.Duration) time.Duration {
	for _, step := range w.Steps {
		if step.Running() {
			interval = min(interval, step.Limit-step.Age)
		}
	}
	return interval
}

// NeedsPerson reports whether a step of the machine waits for a person.
func (w Waits) NeedsPerson(machine string) bool {
	return slices.ContainsFunc(w.Steps, func(step Wait) bool { return step.Machine == machine && step.EndedBy == Person })
}
