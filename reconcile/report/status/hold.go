package status

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
)

// isHold reports whether a problem is that workloads are worse, before or after the timeout.
func isHold(p Problem) bool {
	return p.Reason == core.WorkloadsWorse || p.Reason == core.WorkloadsRegressed
}

// heldCommit returns the commit that made the first change which the workloads hold, or nil.
func (c *ClusterStatus) heldCommit() *clusterstate.Commit {
	if len(c.held) == 0 {
		return nil
	}
	return new(c.Commit(c.originOf(c.held[0])))
}

// originOf returns the newest commit that made the change of a held one, or that one if the agent has not published it.
func (c *ClusterStatus) originOf(held string) string {
	if c.Suspects == nil || len(c.Suspects.Held[held]) == 0 {
		return held
	}
	return c.Suspects.Held[held][0]
}

// heldChanges returns the commits whose revert undoes the held ones, the newest first, or nil if the agent has not published them.
func (c *ClusterStatus) heldChanges() (commits []string) {
	if c.HeldChanges == nil {
		return nil
	}
	for _, held := range c.held {
		changes := (*c.HeldChanges)[held]
		if len(changes) == 0 {
			return nil // A part of the revert would leave the hold in place.
		}
		commits = xslices.AppendNew(commits, changes...)
	}
	// A commit that is too old to have a position stays last.
	slices.SortStableFunc(commits, func(a, b string) int { return cmp.Compare(uint(c.position(a)), uint(c.position(b))) })
	return commits
}

// describeHolds gives the problems of a hold their commit, their workloads and their deadline.
func (c *ClusterStatus) describeHolds(list []Problem) {
	for n := range list {
		if isHold(list[n]) {
			c.describeHold(&list[n])
		}
	}
}

func (c *ClusterStatus) describeHold(p *Problem) {
	workloads := c.failingWorkloads()
	p.Workloads = workloads[:min(len(workloads), maxWorkloads)]
	p.Title = reason.Condition.Of(core.WorkloadsRegressed).Summary()
	if len(c.held) > 0 {
		p.Title = fmt.Sprintf("commit %.12s is held", c.originOf(c.held[0]))
	}
	p.Since = earlier(p.Since, OptionalTime(c.worseSince())) // The condition is raised minutes later.
	if len(c.held) > 0 && c.appliedOutcome().Result == clusterstate.ResultFailure {
		return // A machine that goes down is timed again, but the commit has already failed.
	}
	for _, name := range p.Machines {
		p.Deadline = earlier(p.Deadline, OptionalTime(c.deadlineOf(name, core.ReasonCheckingWorkloads)))
	}
	switch {
	case p.Deadline == "":
	case len(c.held) > 0:
		p.AtDeadline = "the commit then fails and stays held; Ichor rolls nothing back"
	default:
		p.AtDeadline = "this is then reported as a fault; Ichor changes nothing"
	}
}

// earlier returns the earlier of two results of OptionalTime that is set.
func earlier(a, b string) string {
	if a == "" || b != "" && b < a {
		return b
	}
	return a
}

// worseSince returns the start of the oldest finding that the status shows, or the zero time.
func (c *ClusterStatus) worseSince() (since time.Time) {
	for _, f := range c.findings {
		if since.IsZero() || f.Since.Before(since) {
			since = f.Since
		}
	}
	return since
}

// holdHealth returns the health message of a cluster whose worst problem is a hold. It leads with the loss.
func (c *ClusterStatus) holdHealth(p Problem) string {
	text := cmp.Or(c.describeLoss(p.Since), p.Title)
	if slices.ContainsFunc(c.Problems, func(p Problem) bool { return p.Kind == KindMachine }) {
		text += "; " + c.countMachines()
	}
	return text
}

// waitsForHold reports whether a hold is why a machine is not Ready. The hold's cause names any other wait that keeps it from ending.
func (c ClusterStatus) waitsForHold(m MachineStatus) bool {
	if !slices.ContainsFunc(c.Problems, isHold) {
		return false
	}
	switch m.Reason {
	case core.ReasonCheckingWorkloads, core.WorkloadsRegressed:
		return true
	case "ChangePending":
		return len(c.held) > 0
	}
	return false
}

// blamesCommit reports whether a problem is the failure of a machine or of its workloads after a change.
func blamesCommit(p Problem) bool {
	return len(p.Machines) > 0 && (isHold(p) || p.Kind == KindChange)
}
