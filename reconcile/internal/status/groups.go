package status

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/reason"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/statefile"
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
		if !m.Ready && !strings.Contains(c.Message, m.Diagnose().Cause()) {
			g.add(m.Reason, m.Name, m.Message)
		}
	}
	return g.groups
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
	repeated := slices.ContainsFunc(c.Problems, func(p Problem) bool {
		return strings.HasPrefix(c.Message, p.Cause) || p.Kind == KindOperation && p.Reason == c.Reason
	})
	if repeated || c.Reason == "MachinesNotReady" && len(c.Problems) > 0 {
		return ""
	}
	return c.Message
}

// Remarks returns the groups of NotReadyGroups and ConditionGroups that no problem covers.
func (c ClusterStatus) Remarks() []MessageGroup {
	causes := map[string]bool{}
	for _, p := range c.Problems {
		causes[p.Cause] = true
	}
	var g grouper
	for _, m := range c.Machines {
		covered := causes[m.Diagnose().Cause()] || c.Explains(m)
		if !m.Ready && !covered && !strings.Contains(c.Message, m.Diagnose().Cause()) {
			g.add(m.Reason, m.Name, m.Message)
		}
	}
	return append(g.groups, slices.DeleteFunc(c.ConditionGroups(), func(group MessageGroup) bool {
		isProblem := slices.ContainsFunc(c.Problems, func(p Problem) bool { return p.Reason == group.Label && strings.HasPrefix(group.Message, p.Cause) })
		return isProblem || causes[group.Message] || reason.Condition.Of(group.Label).Is(reason.Degrades)
	})...)
}

// otherConditions returns the conditions after Ready, which is the first.
func (m MachineStatus) otherConditions() []statefile.Condition {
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
	cause := m.Diagnose().Cause()
	return slices.ContainsFunc(c.Problems, func(p Problem) bool {
		if p.Reason != m.Reason {
			return false
		}
		ofItsOperation := p.Kind == KindOperation && slices.Contains(p.Machines, m.Name)
		return p.Kind == KindEtcd || ofItsOperation || strings.Contains(p.Cause, cause)
	})
}
