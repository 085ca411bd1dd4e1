package status

import (
	"fmt"
	"regexp"
	"slices"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/readout"
)

// MessageGroup is one message that applies to one or more machines.
type MessageGroup struct {
	// Label is a reason or the type of a condition.
	Label    string
	Machines []string
	// Message is that of the first machine, with a note if the others' differ in their own names.
	Message string
	// shared is the message that the machines have in common.
	shared string
}

// String returns the group as one line.
func (g MessageGroup) String() string {
	return fmt.Sprintf("%s (%s): %s", g.Label, plural.List(g.Machines, 10), g.Message)
}

// NotReadyGroups returns why machines are not Ready, except what the cluster's message already has.
func (c ClusterStatus) NotReadyGroups() []MessageGroup {
	var g grouper
	for _, m := range c.Machines {
		if !m.Ready && !c.speaksFor(m) {
			g.add(m.Reason, m.Name, m.Message)
		}
	}
	return g.groups
}

// speaksFor reports whether the cluster has its status from this machine.
func (c ClusterStatus) speaksFor(m MachineStatus) bool {
	if m.Reason != c.Reason {
		return false
	}
	upgradedAlone := c.Upgrade != nil && c.Upgrade.Machine == m.Name && len(c.InFlight) == 0
	return upgradedAlone || c.stale() || m.Message == c.Message
}

// ConditionGroups returns the conditions other than Ready that apply to machines.
func (c ClusterStatus) ConditionGroups() []MessageGroup {
	var g grouper
	for _, m := range c.Machines {
		for _, condition := range m.otherConditions() {
			if condition.Status {
				g.add(condition.Type, m.Name, condition.Message)
			}
		}
	}
	return g.groups
}

// Detail returns the cluster's message, unless the problems have its content.
func (c ClusterStatus) Detail() string {
	if c.Reason == "MachinesNotReady" && len(c.Problems) > 0 {
		return ""
	}
	if c.Reason == core.ReasonCheckingWorkloads && slices.ContainsFunc(c.Problems, isHold) {
		return ""
	}
	if c.stale() && c.Freshness.Problem != "" {
		return c.Message // The problem has the reason for the expiry instead.
	}
	if slices.ContainsFunc(c.Problems, func(p Problem) bool { return p.Reason == c.ownProblem() }) {
		return ""
	}
	return c.Message
}

// ownProblem returns the reason of the problem that the cluster's status would be reported as.
func (c ClusterStatus) ownProblem() string {
	if c.Reason == "EtcdUnhealthy" && c.anyMachine(core.ConditionNoQuorum) {
		return core.ConditionNoQuorum
	}
	return c.Reason
}

// Remarks returns the groups of NotReadyGroups and ConditionGroups that no problem covers.
func (c ClusterStatus) Remarks() []MessageGroup {
	var statuses, conditions grouper
	for _, m := range c.Machines {
		if !m.Ready && !c.speaksFor(m) && !c.Explains(m) {
			statuses.add(m.Reason, m.Name, m.Message)
		}
		for _, condition := range m.otherConditions() {
			degrades := reason.Condition.Of(condition.Type).Is(reason.Degrades)
			if condition.Status && !degrades && !c.reports(m.Name, condition.Type, condition.Diagnose()) {
				conditions.add(condition.Type, m.Name, condition.Message)
			}
		}
	}
	return append(statuses.groups, conditions.groups...)
}

// otherConditions returns the conditions after Ready, which is the first.
func (m MachineStatus) otherConditions() []readout.Shown {
	return m.Conditions[min(1, len(m.Conditions)):]
}

// grouper merges messages that differ only in the machine's name.
type grouper struct {
	groups []MessageGroup
	index  map[[2]string]int
}

var nameToken = regexp.MustCompile(`[\w-]+`)

func (g *grouper) add(label, machine, message string) {
	generic := nameToken.ReplaceAllStringFunc(message, func(token string) string {
		if token == machine {
			return "<machine>"
		}
		return token
	})
	// The same text can name one of the machines, such as the one that the others wait for.
	texts := []string{message, generic}
	for _, text := range texts {
		if n, found := g.index[[2]string{label, text}]; found && (len(g.groups[n].Machines) == 1 || g.groups[n].shared == text) {
			group := &g.groups[n]
			if len(group.Machines) == 1 && text != group.Message {
				group.Message += " (likewise for the others)"
			}
			group.Machines, group.shared = append(group.Machines, machine), text
			return
		}
	}
	if g.index == nil {
		g.index = map[[2]string]int{}
	}
	for _, text := range texts {
		g.index[[2]string{label, text}] = len(g.groups)
	}
	g.groups = append(g.groups, MessageGroup{Label: label, Machines: []string{machine}, Message: message})
}

// Explains reports whether a problem already says why a machine is not Ready.
func (c ClusterStatus) Explains(m MachineStatus) bool {
	return c.waitsForHold(m) || c.reports(m.Name, m.Reason, m.Diagnose())
}

// reports reports whether a problem stands for a machine's reason or condition. A problem that several
// machines share has the cause of one, so it leaves out a machine with another cause.
func (c ClusterStatus) reports(machine, label string, message diag.Message) bool {
	return slices.ContainsFunc(c.Problems, func(p Problem) bool {
		if p.Cause == display.Cause(message) {
			return true
		}
		if p.Reason != label {
			return false
		}
		onlyMachine := slices.Equal(p.Machines, []string{machine})
		return p.Kind == KindEtcd || onlyMachine || p.Subject == Subject{SubjectMachine, machine}
	})
}
