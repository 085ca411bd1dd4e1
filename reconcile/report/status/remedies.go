package status

import (
	"fmt"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
)

// RunnerOf returns what applies the commits of a branch, which may be nil.
func RunnerOf(runner statefile.Runner, branch *clusterstate.Branch) remedy.Runner {
	switch {
	case runner == statefile.RunnerApply:
		return remedy.NoAgent
	case branch != nil && branch.Checkout:
		return remedy.LocalAgent
	}
	return remedy.Agent
}

// Renderer completes remedies for the cluster, and for its machine or backup if name is not empty.
func (c *ClusterStatus) Renderer(name string) remedy.Renderer {
	renderer := remedy.Renderer{Cluster: c.Name, Machine: name, Backup: name, Runner: c.Runner, ReviewBranch: c.reviewBranch()}
	if c.Branch != nil {
		renderer.WatchedBranch = c.Branch.Name
	}
	if success := c.TooManySuspectsSince(); success != "" && c.Revision.Refused == nil {
		renderer.RevertText = DescribeRevertSince(success)
	}
	return renderer
}

// reviewBranch returns the branch that remedies push if the watched one is protected, or else "". It is
// named after the newest commit, so that every reader prints the same, and the next fix gets another.
func (c *ClusterStatus) reviewBranch() string {
	published := c.Branch != nil && c.Branch.Protected
	if !c.ProtectedBranch && !published {
		return ""
	}
	return fmt.Sprintf("fix-%.7s", c.Revision.Observed)
}

// Diagnose returns the cause and the remedies in Message.
func (c *ClusterStatus) Diagnose() diag.Message { return diag.Load(c.Message, c.diagnosis) }

// Diagnose returns the cause and the remedies in Message.
func (op OperationStatus) Diagnose() diag.Message { return diag.Load(op.Message, op.diagnosis) }

// Diagnose returns the cause and the remedies in Message.
func (m MachineStatus) Diagnose() diag.Message {
	if len(m.Conditions) == 0 {
		return diag.New(m.Message)
	}
	return diag.Load(m.Message, m.Conditions[0].Diagnosis)
}

// PauseRemedies returns how to continue the operation, which must be paused. A pause that
// 'ichor state accept' has made stores no remedies.
func (op OperationStatus) PauseRemedies() []remedy.Remedy {
	if stored := op.Diagnose().Remedies(); len(stored) > 0 {
		return stored
	}
	return []remedy.Remedy{remedy.Do("fix the cause").Then(remedy.Run("ichor operation resume %s", op.Name))}
}

// renderMessages writes the fields that have a cause and its remedies on one line.
func (c *ClusterStatus) renderMessages() {
	c.Message = display.TextFor(c.Diagnose(), c.Renderer(""))
	for n := range c.Machines {
		m := &c.Machines[n]
		m.Message = display.TextFor(m.Diagnose(), c.Renderer(m.Name))
		for k, condition := range m.Conditions {
			m.Conditions[k].Message = display.TextFor(condition.Diagnose(), c.Renderer(m.Name))
		}
	}
	for n := range c.Operations {
		op := &c.Operations[n]
		op.Message = display.TextFor(op.Diagnose(), c.Renderer(""))
		op.FailureReason = display.TextFor(diag.Load(op.FailureReason, op.diagnosis), c.Renderer(""))
	}
}

// remediesOf returns the remedies of a message, or else those of its reason.
func remediesOf(message diag.Message, info reason.Info) []remedy.Remedy {
	if own := message.Remedies(); len(own) > 0 {
		return own
	}
	return info.Remedies
}

// offerDowngrades puts the downgrade first for a machine that fails with a version which Git has reverted.
func (c *ClusterStatus) offerDowngrades(list []Problem) {
	for _, m := range c.Machines {
		downgrade := m.downgrade()
		if downgrade == nil {
			continue
		}
		first := []remedy.Remedy{downgrade.Bind(remedy.Machine, m.Name).When("if the newer version is the cause")}
		for n, p := range list {
			costsQuorum := p.Reason == core.ConditionNoQuorum && m.Role == string(schema.RoleControlPlane)
			if costsQuorum || p.Kind == KindMachine && p.Subject.Name == m.Name {
				list[n].Remedies = remedy.Merge(first, p.Remedies)
			}
		}
	}
}

// downgrade returns nil unless the machine fails with a Talos version that Git has reverted.
func (m MachineStatus) downgrade() *remedy.Remedy {
	ahead, down := m.condition(core.ConditionAhead), m.down()
	if ahead == nil || down == nil || !slices.Contains(needQuorum, down.Reason) {
		return nil
	}
	return xslices.Find(ahead.Diagnose().Remedies(), func(r remedy.Remedy) bool {
		return slices.ContainsFunc(r.Steps, func(s remedy.Step) bool { return s.Runs("ichor", "node", "upgrade") })
	})
}

// complete renders the remedies of a problem.
func (c *ClusterStatus) complete(p Problem) Problem {
	renderer := c.Renderer("")
	switch p.Subject.Kind {
	case "":
		p.Subject = Subject{Kind: SubjectCluster, Name: c.Name}
	case SubjectMachine, SubjectBackup:
		renderer = c.Renderer(p.Subject.Name)
	}
	if c.Observing && p.Reason == core.ReasonManagedElsewhere {
		p.Remedies = core.ObserveElsewhere
	}
	renderer = c.withRevert(renderer, p)
	p.Remedies = slices.DeleteFunc(renderer.Complete(p.Remedies), func(r remedy.Remedy) bool { return r.Needs(remedy.Machine) })
	if len(p.Remedies) == 0 {
		p.Remedies = []remedy.Remedy{remedy.Do("fix the cause")}
	}
	p.Remedy = remedy.Sentence(p.Remedies)
	return p
}

// waitsOn returns the wait of the pending commit, or nil if it has no remedy.
func (c *ClusterStatus) waitsOn() *Problem {
	why := c.Sync.WaitingFor
	if why == "" || c.stale() {
		return nil
	}
	if p := xslices.Find(c.Problems, func(p Problem) bool { return p.Reason == why }); p != nil {
		return new(c.RootOf(*p))
	}
	if p := xslices.Find(c.Problems, func(p Problem) bool { return p.Reason == conditionStalled }); p != nil {
		return new(*p)
	}
	info := reason.Lookup(why)
	message, machine := c.messageOf(why)
	ofMachine := func(p Problem) bool { return p.Kind == KindMachine && p.Subject.Name == machine }
	if p := xslices.Find(c.Problems, ofMachine); p != nil && info.Is(reason.Down) {
		return new(c.RootOf(*p))
	}
	if len(remediesOf(message, info)) == 0 {
		return nil
	}
	return new(c.complete(newProblem(info, message, machine)))
}

// messageOf returns a message with the given reason or condition, and its machine. It prefers one with remedies.
func (c *ClusterStatus) messageOf(why string) (message diag.Message, machine string) {
	if c.Reason == why {
		return c.Diagnose(), ""
	}
	for _, m := range c.Machines {
		if condition := m.condition(why); condition != nil {
			message, machine = condition.Diagnose(), m.Name
		} else if m.Reason == why {
			message, machine = m.Diagnose(), m.Name
		}
		if len(message.Remedies()) > 0 {
			break
		}
	}
	return message, machine
}
