package status

import (
	"fmt"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/xslices"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/statefile"
)

// isHold reports whether a problem is that workloads are worse, before or after the timeout.
func isHold(p Problem) bool {
	return p.Reason == core.WorkloadsWorse || p.Reason == core.WorkloadsRegressed
}

// heldCommit returns the first commit that the workloads hold, or nil.
func (c *ClusterStatus) heldCommit() *statefile.Commit {
	if len(c.held) == 0 {
		return nil
	}
	return new(c.Commit(c.held[0]))
}

// heldChanges returns the commits whose revert undoes the held ones, or nil if the agent has not published them.
func (c *ClusterStatus) heldChanges() (longest []string) {
	if c.HeldChanges == nil {
		return nil
	}
	for _, held := range c.held {
		changes := (*c.HeldChanges)[held]
		if len(changes) == 0 {
			return nil // A part of the revert would leave the hold in place.
		}
		if len(changes) > len(longest) {
			longest = changes // It includes those of the earlier commits.
		}
	}
	return longest
}

// describeHolds gives the problems of a hold their commit and their deadline.
func (c *ClusterStatus) describeHolds(list []Problem) {
	for n, p := range list {
		if !isHold(p) {
			continue
		}
		if len(c.held) > 0 {
			list[n].Title = fmt.Sprintf("%s: workloads are worse, and commit %.12s is held", plural.List(p.Machines, 3), c.held[0])
		}
		for _, name := range p.Machines {
			at := OptionalTime(c.deadlineOf(name, core.ReasonCheckingWorkloads))
			if at != "" && (list[n].Deadline == "" || at < list[n].Deadline) {
				list[n].Deadline = at
			}
		}
	}
}

// failHeld records the failure of the commits that are held beyond the timeout, although newer ones have followed.
func (h *recorder) failHeld(c *ClusterStatus, files []string) {
	p := xslices.Find(c.reportedProblems(), func(p Problem) bool { return p.Reason == core.WorkloadsRegressed })
	if p == nil {
		return
	}
	for _, digest := range files {
		e := h.last(func(e statefile.HistoryEntry) bool { return e.Files == digest })
		if e != nil && e.Result == statefile.ResultSuperseded {
			h.settle(e, c.failureBy(*p))
		}
	}
}
