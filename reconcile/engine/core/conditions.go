package core

import (
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Verdict is a status reason and a message with the remedy. The zero value means no verdict.
type Verdict struct {
	Reason  string
	Message diag.Message
}

func (v Verdict) None() bool { return v.Reason == "" }

// RaiseCondition sets a condition that is true and is its own reason.
func RaiseCondition(in *Input, m *clusterstate.MachineState, condition string, message diag.Message) {
	m.Conditions.Set(Verdict{Reason: condition, Message: message}.Condition(condition, in.Timestamp()))
}

// RaiseConditionAbout is RaiseCondition for a message whose subject a report compares.
func RaiseConditionAbout(in *Input, m *clusterstate.MachineState, condition, subject string, message diag.Message) {
	c := Verdict{Reason: condition, Message: message}.Condition(condition, in.Timestamp())
	c.Subject = diag.New(subject)
	m.Conditions.Set(c)
}

// Verdictf returns a Verdict with a formatted message.
func Verdictf(reason, format string, args ...any) Verdict {
	return Verdict{Reason: reason, Message: diag.Newf(format, args...)}
}

// ConditionUpgradePending marks a machine that is behind the versions in Git.
const ConditionUpgradePending = "UpgradePending"

// ConditionAhead marks a machine that runs a newer version than Git declares.
const ConditionAhead = "Ahead"

// ConditionKubeletTooNew marks a machine whose kubelet has a newer minor version than an API server.
const ConditionKubeletTooNew = "KubeletTooNew"

// ConditionMembersMissing marks the control planes while Git approves fewer of them than it declares.
const ConditionMembersMissing = "EtcdMembersMissing"

// ConditionUnschedulable marks a machine that someone other than Ichor has cordoned.
const ConditionUnschedulable = "Unschedulable"

// With adds remedies to the message.
func (v Verdict) With(remedies ...remedy.Remedy) Verdict {
	v.Message = v.Message.With(remedies...)
	return v
}

// Condition returns the verdict as a condition that is true.
func (v Verdict) Condition(conditionType string, since time.Time) clusterstate.Condition {
	return clusterstate.Condition{Type: conditionType, Status: true, Reason: v.Reason, Message: v.Message, Since: since}
}

// NotInEffect are the conditions of a Ready machine that does not run all that Git declares.
var NotInEffect = []string{ConditionUpgradePending, ConditionAhead, "NotInEffect"}
