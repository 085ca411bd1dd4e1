package core

import (
	"errors"
	"reflect"
	"slices"
	"time"

	"ichor.maesh.dev/statefile"
)

// CloneState copies a state deeply enough for a decision to change it.
func CloneState(s *statefile.State) *statefile.State {
	c := *s
	c.Machines = make(map[string]*statefile.MachineState, len(s.Machines))
	for name, m := range s.Machines {
		copied := *m
		copied.Conditions = slices.Clone(m.Conditions)
		c.Machines[name] = &copied
	}
	if s.Joins != nil {
		c.Joins = make(map[string]*statefile.JoinState, len(s.Joins))
		for key, j := range s.Joins {
			copied := *j
			c.Joins[key] = &copied
		}
	}
	c.Bootstrap = clonePointer(s.Bootstrap)
	c.Manifests = clonePointer(s.Manifests)
	c.LastRestore = clonePointer(s.LastRestore)
	c.Intent = clonePointer(s.Intent)
	c.Lock = clonePointer(s.Lock)
	c.Rollback = clonePointer(s.Rollback)
	c.Rollout = clonePointer(s.Rollout)
	if c.Rollout != nil {
		c.Rollout.Evacuation = clonePointer(s.Rollout.Evacuation)
	}
	if c.Upgrade = clonePointer(s.Upgrade); c.Upgrade != nil {
		u := c.Upgrade
		if u.Node, u.Component = clonePointer(u.Node), clonePointer(u.Component); u.Node != nil {
			u.Node.Evacuation = clonePointer(u.Node.Evacuation)
		}
	}
	if c.Rotation = clonePointer(s.Rotation); c.Rotation != nil {
		c.Rotation.Proved = slices.Clone(s.Rotation.Proved)
	}
	c.Cordons = slices.Clone(s.Cordons)
	c.GateWaits, c.Evictions = cloneGateWaits(s.GateWaits), slices.Clone(s.Evictions)
	c.Operations = cloneOperations(s.Operations)
	c.Revision.Refused = clonePointer(s.Revision.Refused)
	return &c
}

func clonePointer[T any](p *T) *T {
	if p == nil {
		return nil
	}
	copied := *p
	return &copied
}

// ErrStale means that the state has changed since the decision.
var ErrStale = errors.New("the state changed after the decision was made; retrying")

// MachineKey returns the State.Joins key for repairing a machine that is not an etcd member.
func MachineKey(name string) string { return "machine/" + name }

// Idle reports whether a plan changes nothing.
func Idle(p Plan, state *statefile.State) bool {
	return len(p.Actions) == 0 && len(p.Jobs) == 0 && len(p.Begin) == 0 && len(p.Backups) == 0 && p.Restore == nil && p.Resolved == nil && !p.Busy && SameState(state, p.Next)
}

// SameState reports whether two states are equal for a decision. It ignores fields that every write
// updates, and backup records, which are maintained outside of passes.
func SameState(a, b *statefile.State) bool {
	left, right := *a, *b
	for _, s := range []*statefile.State{&left, &right} {
		s.Audit, s.Latest, s.Writer.Since = statefile.AuditHead{}, time.Time{}, time.Time{}
		s.Backups = nil
		if len(s.Machines) == 0 {
			s.Machines = nil
		}
	}
	return reflect.DeepEqual(left, right)
}
