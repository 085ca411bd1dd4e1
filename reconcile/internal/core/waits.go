package core

import "slices"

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

// Wait is a step that a decision did not start. Machine is empty for a step of the whole cluster.
type Wait struct {
	Machine string
	EndedBy Awaited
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

// Add records a step that waits.
func (w *Waits) Add(machine string, endedBy Awaited) {
	w.Steps = append(w.Steps, Wait{machine, endedBy})
}

// Any reports whether any step has such a wait.
func (w Waits) Any(endedBy Awaited) bool {
	return slices.ContainsFunc(w.Steps, func(step Wait) bool { return step.EndedBy == endedBy })
}

// NeedsPerson reports whether a step of the machine waits for a person.
func (w Waits) NeedsPerson(machine string) bool {
	return slices.Contains(w.Steps, Wait{machine, Person})
}
