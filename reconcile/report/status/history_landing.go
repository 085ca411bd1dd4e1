package status

import (
	"fmt"
	"slices"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

// A result is that of all that a commit declares, so only the newest commit can succeed. A commit lands
// when its own change has taken effect, which can be earlier, or together with a later commit.

// Fate is what the applied commit has left of an earlier commit's change.
type Fate int

// The fates.
const (
	// Kept means that no later commit has edited the same files or versions.
	Kept Fate = iota
	// Edited means that one has, but has left the lines of the change.
	Edited
	// Overwritten means that one has replaced a line of the change, for example to correct it.
	Overwritten
	// Reverted means that its machines are as they were before the commit, or that a later one has undone exactly its lines.
	Reverted
)

// open returns the applied commits since the last success that have not landed, oldest first.
func (h *recorder) open() []*clusterstate.HistoryEntry {
	return slices.DeleteFunc(h.sinceSuccess(), func(e *clusterstate.HistoryEntry) bool { return !e.LandedAt.IsZero() })
}

// sinceSuccess returns the applied commits since the last success, oldest first.
func (h *recorder) sinceSuccess() (entries []*clusterstate.HistoryEntry) {
	for n, e := range h.entries {
		switch {
		case !isApplied(e):
		case e.Result == clusterstate.ResultSuccess:
			entries = nil
		default:
			entries = append(entries, &h.entries[n])
		}
	}
	return entries
}

// markReverted records the commits that Git has undone before they landed. A failure stays one.
func (h *recorder) markReverted(fates map[string]Fate) {
	newest := h.last(isApplied)
	for _, e := range h.open() {
		if e != newest && fates[e.Hash] == Reverted && e.Result == clusterstate.ResultSuperseded && e.Reason == "" {
			e.Reason = clusterstate.ReasonReverted
			e.Message = fmt.Sprintf("it was reverted before it had landed, by commit %.12s or an earlier one", newest.Hash)
			e.FinishedAt = h.now
		}
	}
}

// land records the commits whose change has taken effect. outcome is that of the applied commit.
func (h *recorder) land(c *ClusterStatus, outcome clusterstate.Result, fates map[string]Fate) {
	for _, e := range h.open() {
		corrected := e.Result == clusterstate.ResultFailure && fates[e.Hash] != Kept
		undone := e.WasReverted() || fates[e.Hash] == Overwritten
		if undone || corrected || e.Result == clusterstate.ResultObserved || !c.hasLanded(e.Changes, outcome) {
			continue
		}
		e.LandedAt = h.now
		if e.Result == clusterstate.ResultFailure && e != h.last(isApplied) { // A retry has succeeded.
			e.CommitOutcome = clusterstate.CommitOutcome{Result: clusterstate.ResultSuperseded}
		}
	}
}

// IsProven reports whether the machines have been healthy with what is left of a commit's change. An overwritten
// config never lands, but it is proven once a later change to machines has landed.
func IsProven(history []clusterstate.HistoryEntry, commit string) bool {
	laterHasLanded := false
	for _, e := range slices.Backward(history) {
		landed := !e.LandedAt.IsZero()
		supersededConfig := e.Result == clusterstate.ResultSuperseded && e.Changes != nil && len(e.Changes.Upgrade) == 0
		if e.Hash == commit && (landed || supersededConfig && laterHasLanded) {
			return true
		}
		if landed && e.Changes != nil && e.Changes.Machines != "" {
			laterHasLanded = true
		}
	}
	return false
}

// hasLanded reports whether some changes, which may be unknown, are in effect.
func (c *ClusterStatus) hasLanded(changes *clusterstate.Changes, outcome clusterstate.Result) bool {
	switch {
	case outcome == clusterstate.ResultSuccess:
		return true
	case changes == nil:
		return false
	case changes.Machines == "":
		return true
	}
	// A config does not wait for the upgrade of a later commit.
	return len(changes.Upgrade) == 0 && outcome == clusterstate.ResultPending && c.awaitsOnlyUpgrade()
}

// awaitsOnlyUpgrade reports whether the machines are healthy, and have all that Git declares but its versions.
func (c *ClusterStatus) awaitsOnlyUpgrade() bool {
	defersConfig := func(condition readout.Shown) bool {
		return condition.Status && condition.Type != core.ConditionUpgradePending && slices.Contains(core.NotInEffect, condition.Type)
	}
	lacksConfig := c.anyMember(func(m MachineStatus) bool {
		return m.outOfSync() || slices.ContainsFunc(m.otherConditions(), defersConfig)
	})
	return c.Ready && c.Upgrade != nil && c.Rollout == nil && !lacksConfig
}

// fail records the failure of the commits that are behind that of the applied one.
func (h *recorder) fail(c *ClusterStatus, failure clusterstate.CommitOutcome) {
	suspects := c.suspectsOfFailure()
	if len(suspects) == 0 {
		suspects = c.unlistedSuspects(h.entries)
	}
	if h.failCommits(suspects, c.failureOfEach(suspects, failure)) {
		return
	}
	noneListed := c.Suspects == nil || c.TooManySuspectsSince() != ""
	// Git does not tell which it is, so it is taken to be the last one that has changed machines.
	for _, e := range slices.Backward(h.open()) {
		if e.Changes == nil || e.Changes.Machines != "" && noneListed {
			h.settle(e, failure)
			return
		}
	}
}

// failureOfEach returns what the history stores for each suspect of a failure. One of several gets no remedy,
// because it may be innocent. The message is never updated, so it quotes the cause as a past report.
func (c *ClusterStatus) failureOfEach(suspects []string, failure clusterstate.CommitOutcome) clusterstate.CommitOutcome {
	p := c.failingProblem()
	if p != nil && len(suspects) > 1 {
		failure.Message = "it is one of several commits that may have caused this failure, reported at the time as: " + display.Cause(p.message)
	}
	return failure
}

// failCommits reports whether the history has any of the commits.
func (h *recorder) failCommits(commits []string, failure clusterstate.CommitOutcome) (found bool) {
	for _, e := range h.sinceSuccess() {
		if slices.Contains(commits, e.Hash) {
			h.settle(e, failure)
			found = true
		}
	}
	return found
}
