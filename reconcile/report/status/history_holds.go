package status

import (
	"fmt"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// HeldCommit is a commit that the status shows as held, and the digest of the cluster's files at it.
type HeldCommit struct{ Hash, Files string }

// entryOfHeld returns the entry of the commit that made a held change, or else the one with its files, or nil.
func (h *recorder) entryOfHeld(c *ClusterStatus, held HeldCommit) *clusterstate.HistoryEntry {
	if e := h.last(func(e clusterstate.HistoryEntry) bool { return isApplied(e) && e.Hash == c.originOf(held.Hash) }); e != nil {
		return e
	}
	return h.last(func(e clusterstate.HistoryEntry) bool { return e.Files == held.Files })
}

// failHeld records the failure of the commits that are held beyond the timeout, although newer ones have followed.
func (h *recorder) failHeld(c *ClusterStatus, commits []HeldCommit) {
	p := xslices.Find(c.reportedProblems(), func(p Problem) bool { return p.Reason == core.WorkloadsRegressed })
	if p == nil {
		return
	}
	for _, held := range commits {
		e := h.entryOfHeld(c, held)
		if e != nil && e.Result == clusterstate.ResultSuperseded {
			h.settle(e, c.failureBy(*p))
		}
	}
}

// startHolds records each hold once, so that pods which flap do not rewrite the history.
func (h *recorder) startHolds(c *ClusterStatus, commits []HeldCommit) {
	for _, held := range commits {
		e := h.entryOfHeld(c, held)
		if e == nil || e.Hold != nil && e.Hold.EndedAt.IsZero() {
			continue
		}
		cause := c.describeLoss("")
		if len(c.findings) > 0 {
			cause += "; " + display.Text(c.findings[0].Message)
		}
		e.Hold = &clusterstate.Hold{Commit: held.Hash, Cause: printable.Truncate(cause, maxCause), StartedAt: c.worseSince()}
	}
}

// endHolds records the end of the holds whose commits no finding names any more. spec may be nil.
func (h *recorder) endHolds(c *ClusterStatus, spec *schema.WorkloadsSpec) {
	for n, e := range h.entries {
		if e.Hold == nil || !e.Hold.EndedAt.IsZero() || slices.Contains(c.suspects, e.Hold.Commit) {
			continue
		}
		ended := *e.Hold
		ended.EndedAt = h.now
		ended.Accepted = slices.ContainsFunc(c.Machines, func(m MachineStatus) bool {
			// The condition keeps its start if an earlier loss on the same machine was accepted too.
			accepted := m.condition(core.WorkloadLossAccepted)
			return accepted != nil && (spec.Accepts(ended.Commit) || accepted.Since.After(ended.StartedAt))
		})
		h.entries[n].Hold = &ended
	}
}

// acceptEndedHolds records the acceptance of a loss that has outlasted its hold. spec may be nil.
func (h *recorder) acceptEndedHolds(c *ClusterStatus, spec *schema.WorkloadsSpec) {
	for _, m := range c.Machines {
		accepted := m.condition(core.WorkloadLossAccepted)
		if accepted == nil {
			continue
		}
		for n, e := range h.entries {
			if e.Hold == nil || e.Hold.EndedAt.IsZero() || e.Hold.Accepted {
				continue
			}
			// The setting may name a later commit, which stands for this one too.
			named := accepted.Subject == fmt.Sprintf("%.12s", e.Hold.Commit)
			if named || spec.Accepts(e.Hold.Commit) {
				later := *e.Hold
				later.Accepted = true
				later.AcceptedAt = h.now
				h.entries[n].Hold = &later
			}
		}
	}
}
