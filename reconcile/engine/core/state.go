package core

import (
	"errors"
	"reflect"
	"slices"
	"time"

	"ichor.maesh.dev/statefile/clusterstate"
)

// CloneState returns a copy of a state, to which a decision can add machines.
func CloneState(s *clusterstate.State) *clusterstate.State {
	c := s.Clone()
	if c.Machines == nil {
		c.Machines = map[string]*clusterstate.MachineState{}
	}
	return c
}

// ErrStale means that the state has changed since the decision.
var ErrStale = errors.New("the state changed after the decision was made; retrying")

// MachineKey returns the State.Joins key for repairing a machine that is not an etcd member.
func MachineKey(name string) string { return "machine/" + name }

// Idle reports whether a plan changes nothing.
func Idle(p Plan, state *clusterstate.State) bool {
	calls := len(p.Actions) > 0 || slices.ContainsFunc(p.Jobs, func(job Action) bool { return !Polled(job) })
	orders := len(p.Begin) > 0 || len(p.Backups) > 0 || p.Restore != nil
	if calls || orders {
		return false
	}
	return p.Resolved == nil && !p.Busy && SameState(state, p.Next)
}

// SameState reports whether two states are equal for a decision. It ignores fields that every write
// updates, and backup records, which are maintained outside of passes.
func SameState(a, b *clusterstate.State) bool {
	left, right := *a, *b
	for _, s := range []*clusterstate.State{&left, &right} {
		s.Audit = clusterstate.AuditHead{}
		s.Latest = time.Time{}
		s.Writer.Since = time.Time{}
		s.Backups = nil
		if len(s.Machines) == 0 {
			s.Machines = nil
		}
	}
	return reflect.DeepEqual(left, right)
}
