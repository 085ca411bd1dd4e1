package core

import (
	"slices"
	"time"

	"ichor.maesh.dev/internal/diag"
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

// Wait is a step that a decision could not start or finish.
type Wait struct {
	// Machine is empty for a step of the whole cluster.
	Machine string
	// Message is what the step waits for. Its remedies are the exits.
	Message diag.Message
	EndedBy Awaited
	// Refused is set if admission has not let the step start.
	Refused bool
	// Since is when the wait began, and Limit how long it may last. Both are zero if it has no limit.
	Since time.Time
	Limit time.Duration
}

// Waits is what keeps a decision from doing more. It is not stored.
type Waits struct {
	Steps []Wait
	// Preparing is set while a step waits for its images, its snapshot or another background call.
	Preparing bool
	// Declared is set while a step waits as the user has asked: for manual reboots, a window, a freeze or a soak.
	Declared bool
	// EtcdNeedsPerson is set if etcd cannot start by itself, so that no machine can become Ready.
	EtcdNeedsPerson bool
}

// Add records a wait.
func (w *Waits) Add(wait Wait) { w.Steps = append(w.Steps, wait) }

// Refusal returns why admission has refused a machine in this decision, or diag.None. Of several
// refusals, it returns the first one for a reason other than the agent's own work.
func (w Waits) Refusal(machine string) diag.Message {
	queued := diag.None
	for _, step := range w.Steps {
		if step.Machine != machine || !step.Refused {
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

// Any reports whether any step has such a wait.
func (w Waits) Any(endedBy Awaited) bool {
	return slices.ContainsFunc(w.Steps, func(step Wait) bool { return step.EndedBy == endedBy })
}

// NeedsPerson reports whether a step of the machine waits for a person.
func (w Waits) NeedsPerson(machine string) bool {
	return slices.ContainsFunc(w.Steps, func(step Wait) bool { return step.Machine == machine && step.EndedBy == Person })
}
