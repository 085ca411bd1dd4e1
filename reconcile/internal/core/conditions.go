package core

import (
	"fmt"

	"ichor.maesh.dev/internal/xslices"
	"ichor.maesh.dev/statefile"
)

// Verdict is a status reason and a message with the remedy. The zero value means no verdict.
type Verdict struct{ Reason, Message string }

func (v Verdict) None() bool { return v.Reason == "" }

func FindCondition(m *statefile.MachineState, kind string) *statefile.Condition {
	return xslices.Find(m.Conditions, func(c statefile.Condition) bool { return c.Type == kind })
}

func SetCondition(m *statefile.MachineState, c statefile.Condition) {
	if had := FindCondition(m, c.Type); had != nil {
		if had.Status == c.Status && had.Reason == c.Reason {
			c.Since = had.Since
		}
		*had = c
		return
	}
	m.Conditions = append(m.Conditions, c)
}

// RaiseCondition sets a condition that is true and is its own reason.
func RaiseCondition(in *Input, m *statefile.MachineState, condition, message string) {
	SetCondition(m, statefile.Condition{Type: condition, Status: true, Reason: condition, Message: message, Since: in.Timestamp()})
}

func DropCondition(m *statefile.MachineState, condition string) {
	for i := range m.Conditions {
		if m.Conditions[i].Type == condition {
			m.Conditions = append(m.Conditions[:i:i], m.Conditions[i+1:]...)
			if len(m.Conditions) == 0 {
				m.Conditions = nil // Match the decoded form.
			}
			return
		}
	}
}

// Verdictf returns a Verdict with a formatted message.
func Verdictf(reason, format string, args ...any) Verdict {
	return Verdict{Reason: reason, Message: fmt.Sprintf(format, args...)}
}

// ConditionUpgradePending marks a machine that is behind the versions in Git.
const ConditionUpgradePending = "UpgradePending"

// ConditionAhead marks a machine that runs a newer version than Git declares.
const ConditionAhead = "Ahead"

// ConditionUnschedulable marks a machine that someone other than Ichor has cordoned.
const ConditionUnschedulable = "Unschedulable"
