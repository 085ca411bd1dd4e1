package status

import (
	"slices"
	"time"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
)

// downMachines returns one problem for each machine, so that a second failure is a new problem.
func (c *ClusterStatus) downMachines() (list []Problem) {
	for _, m := range c.Machines {
		down := m.down()
		if down == nil || c.Reason == "Restoring" && m.condition(core.ConditionDown) == nil {
			continue
		}
		info := reason.Status.Of(down.Reason)
		p := Problem{ID: "machine/" + m.Name, Kind: KindMachine, Severity: max(reason.Fault, info.Severity), Degrades: true, Reason: down.Reason,
			Title: m.Name + " is not healthy", Cause: display.Cause(down.Diagnose()), Since: OptionalTime(down.Since), Machines: []string{m.Name},
			Subject: Subject{SubjectMachine, m.Name}, Remedies: remediesOf(down.Diagnose(), info)}
		switch down.Reason {
		case "Unreachable":
			p.Title = m.Name + " is unreachable"
			p.Remedies = withPowerCheck(m.Name, p.Remedies, info.Remedies)
		case "IdentityUnknown":
			p.Title = m.Name + " does not answer every read"
		case "Stabilizing":
			p.Remedies = []remedy.Remedy{remedy.Do("wait until it has stayed healthy")}
		}
		list = append(list, p)
	}
	return list
}

// withPowerCheck adds the general remedies for an unreachable machine. They come first, unless Ichor knows a likelier cause.
func withPowerCheck(name string, own, general []remedy.Remedy) []remedy.Remedy {
	switch {
	case slices.ContainsFunc(own, core.IsKeepOff):
		return own
	case len(own) > 0 && core.IsCheckConsole(own[0], name):
		return remedy.Merge(own[:1], general, own)
	}
	return remedy.Merge(general, own)
}

// etcdFaults are the reasons that stop all of etcd.
var etcdFaults = []string{core.ConditionNoQuorum, "EtcdSplit", core.ReasonEtcdNoSpace, core.ReasonEtcdCorrupt}

// reportedProblems returns one problem for each reason or condition that needs attention, however
// many machines have it.
func (c *ClusterStatus) reportedProblems() []Problem {
	var list []Problem
	add := func(kind reason.Kind, name string, message diag.Message, machine string, since time.Time) {
		info := kind.Of(name)
		if name == "" || info.Severity < reason.Warning || info.Is(reason.Waits|reason.StopsAgent) || name == "OperationPaused" ||
			info.Is(reason.FailsCommit) && !c.fails(name) {
			return
		}
		n := slices.IndexFunc(list, func(p Problem) bool { return p.Reason == name })
		if n < 0 {
			n, list = len(list), append(list, newProblem(info, message, machine))
		}
		p := &list[n]
		if machine != "" && machine == p.Subject.Name {
			p.Remedies = remedy.Merge(p.Remedies, message.Remedies())
		}
		if at := OptionalTime(since); at != "" && (p.Since == "" || at < p.Since) {
			p.Since = at
		}
		if machine != "" && (len(p.Machines) == 0 || p.Machines[len(p.Machines)-1] != machine) {
			p.Machines = append(p.Machines, machine)
		}
	}
	// The cluster's message has the most detail, so it is the cause of a reason that machines share.
	if c.ownProblem() == c.Reason {
		machine := ""
		if u := c.Upgrade; u != nil && u.Reason == c.Reason {
			machine = u.Machine
		}
		add(reason.Status, c.Reason, c.Diagnose(), machine, c.since)
	}
	for _, m := range c.Machines {
		// The condition Down says whether a machine's failure is a problem.
		if !reason.Status.Of(m.Reason).Is(reason.Down) {
			add(reason.Status, m.Reason, m.Diagnose(), m.Name, m.since())
		}
		for _, condition := range m.otherConditions() {
			if condition.Status && condition.Type != core.ConditionDown {
				add(reason.Condition, condition.Type, condition.Diagnose(), m.Name, condition.Since)
			}
		}
	}
	for n := range list {
		c.nameMachines(&list[n])
	}
	return list
}

func newProblem(info reason.Info, message diag.Message, machine string) Problem {
	p := Problem{ID: info.Name, Kind: KindOther, Severity: info.Severity, Degrades: info.Is(reason.Degrades), Reason: info.Name,
		Title: info.Summary(), Cause: display.Cause(message), Remedies: remediesOf(message, info), message: message}
	switch {
	case slices.Contains(etcdFaults, info.Name):
		p.Kind = KindEtcd
	case info.Is(reason.FailsCommit):
		p.Kind = KindChange
	}
	if machine != "" && p.Kind != KindEtcd {
		p.Subject = Subject{SubjectMachine, machine}
	}
	return p
}

// nameMachines puts the machines into the title, unless the problem is one of the whole cluster.
func (c *ClusterStatus) nameMachines(p *Problem) {
	switch {
	case p.Reason == core.ConditionNoQuorum && c.quorumUnobserved():
		p.Title, p.Machines = "no control plane responds, so etcd may have lost quorum", nil
	case p.Kind == KindEtcd, p.Reason == "EndpointDown", p.Reason == "ManifestPodsFailing", p.Reason == core.ConditionMembersMissing:
		p.Machines = nil
	case len(p.Machines) > 0:
		slices.Sort(p.Machines)
		p.Machines = slices.Compact(p.Machines)
		p.Title = plural.List(p.Machines, 3) + ": " + p.Title
	}
}

func (c *ClusterStatus) quorumUnobserved() bool {
	return slices.ContainsFunc(c.Machines, func(m MachineStatus) bool {
		condition := m.condition(core.ConditionNoQuorum)
		return condition != nil && condition.Reason == "Unreachable"
	})
}

func (c *ClusterStatus) anyMachine(condition string) bool {
	return slices.ContainsFunc(c.Machines, func(m MachineStatus) bool { return m.condition(condition) != nil })
}

// since returns when the machine got its reason.
func (m MachineStatus) since() time.Time {
	if len(m.Conditions) == 0 {
		return time.Time{}
	}
	return m.Conditions[0].Since
}
