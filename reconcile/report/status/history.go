package status

import (
	"slices"
	"time"

	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// The bounds of a cluster's history.
const (
	maxHistory = clusterstate.MaxHistory
	maxCause   = 1000
)

// Applied describes what a cluster's applied commit declares.
type Applied struct {
	// Files is a digest of the cluster's files, and Versions names its Talos and Kubernetes versions.
	Files, Versions string
	// Fates has what it has left of the earlier commits that have not landed, by their hashes.
	Fates map[string]Fate
	// InheritsRefusal is set if the newest commit is refused only for the mistake of an earlier one.
	InheritsRefusal bool
	// Held are the commits that the workloads hold.
	Held []HeldCommit
	// Workloads are the settings of the workload check, or nil.
	Workloads *schema.WorkloadsSpec
}

// AddCommits returns the history with the entries of new commits, oldest first. tip is the applied commit.
// It does not modify its arguments.
func AddCommits(history, commits []clusterstate.HistoryEntry, tip string, now time.Time) []clusterstate.HistoryEntry {
	h := recorder{slices.Clone(history), now}
	for _, e := range commits {
		if !isApplied(e) {
			h.settle(h.add(e), e.CommitOutcome)
			continue
		}
		if e.Hash != tip {
			e.Tip = tip
		}
		h.supersede(h.last(isApplied))
		h.add(e)
	}
	return h.entries
}

// AdvanceHistory returns the history after an observation. It does not modify its argument, which must have
// the applied files. A pending entry has no cause, so that the history changes only when a result does.
func AdvanceHistory(history []clusterstate.HistoryEntry, c *ClusterStatus, applied Applied, now time.Time) []clusterstate.HistoryEntry {
	h := recorder{slices.Clone(history), now}
	if applied.Files != "" {
		result := c.OutcomeOf(c.Revision.Applied)
		h.markReverted(applied.Fates)
		h.land(c, result.Result, applied.Fates)
		if result.Result == clusterstate.ResultFailure {
			h.fail(c, result)
		} else {
			h.settle(h.last(isApplied), result)
		}
		h.failHeld(c, applied.Held)
		h.endHolds(c, applied.Workloads)
		h.acceptEndedHolds(c, applied.Workloads)
		h.startHolds(c, applied.Held)
		h.followUpgrade(c, applied)
	}
	if refused := c.Revision.Refused; refused != nil {
		h.noteRefusal(c, refused.Commit, applied.InheritsRefusal)
	}
	for len(h.entries) > maxHistory {
		oldest := oldestToDrop(h.entries)
		h.entries = slices.Delete(h.entries, oldest, oldest+1)
	}
	return h.entries
}

// CompleteFrom is the index from which a full history lacks no entry. The two entries before it may have been kept
// as the applied commit and the last success. The gap after them remains when they lose that role.
const CompleteFrom = 2

// oldestToDrop returns the index of the entry that a full history drops next. The applied commit and the last
// success stay, however many follow them.
func oldestToDrop(history []clusterstate.HistoryEntry) int {
	h := recorder{entries: history}
	n := 0
	for n < len(history)-1 && (&history[n] == h.last(isApplied) || &history[n] == h.last(hasSucceeded)) {
		n++
	}
	return n
}

// LastSuccess returns the newest commit that succeeded, or nil. That is the applied commit if it
// has the files of a successful one.
func LastSuccess(history []clusterstate.HistoryEntry, applied clusterstate.Commit, files string) *clusterstate.Commit {
	h := recorder{entries: history}
	switch e := h.last(hasSucceeded); {
	case e == nil:
		return nil
	case e == h.last(isApplied) && e.Files == files:
		return &applied
	default:
		return new(e.Commit)
	}
}

// LastApplied returns the newest entry of a commit that was accepted, or nil.
func LastApplied(history []clusterstate.HistoryEntry) *clusterstate.HistoryEntry {
	return (&recorder{entries: history}).last(isApplied)
}

// LastCommit returns the newest entry of a commit, or nil.
func LastCommit(history []clusterstate.HistoryEntry) *clusterstate.HistoryEntry {
	return (&recorder{entries: history}).last(func(e clusterstate.HistoryEntry) bool { return e.Upgrade == "" })
}

func isApplied(e clusterstate.HistoryEntry) bool { return e.Files != "" }

func hasSucceeded(e clusterstate.HistoryEntry) bool {
	return isApplied(e) && e.Result == clusterstate.ResultSuccess
}

type recorder struct {
	entries []clusterstate.HistoryEntry
	now     time.Time
}

func (h *recorder) last(matches func(clusterstate.HistoryEntry) bool) *clusterstate.HistoryEntry {
	for n, e := range slices.Backward(h.entries) {
		if matches(e) {
			return &h.entries[n]
		}
	}
	return nil
}

func (h *recorder) add(e clusterstate.HistoryEntry) *clusterstate.HistoryEntry {
	e.StartedAt, e.Result = h.now, clusterstate.ResultPending
	h.entries = append(h.entries, e)
	return &h.entries[len(h.entries)-1]
}

// settle records a result. A success is final, and a failure lasts until a retry has succeeded.
func (h *recorder) settle(e *clusterstate.HistoryEntry, o clusterstate.CommitOutcome) {
	if o.Result != clusterstate.ResultPending && e.Result != clusterstate.ResultSuccess && e.Result != o.Result {
		o.Message = printable.Truncate(o.Message, maxCause)
		e.CommitOutcome, e.FinishedAt = o, h.now
		if o.Result == clusterstate.ResultFailure {
			e.LandedAt = time.Time{} // A fault can show late.
		}
	}
}

// noteRefusal records the refusal of the newest commit, unless its entry exists.
func (h *recorder) noteRefusal(c *ClusterStatus, commit string, inherited bool) {
	switch newest := LastCommit(h.entries); {
	case newest != nil && (newest.Hash == commit || newest.Tip == commit):
	case newest != nil && !isApplied(*newest) && inherited:
		newest.Tip = commit
	default:
		h.settle(h.add(clusterstate.HistoryEntry{Commit: c.Commit(commit)}), c.OutcomeOf(commit))
	}
}

func (h *recorder) supersede(e *clusterstate.HistoryEntry) {
	if e != nil && e.Result == clusterstate.ResultPending {
		h.settle(e, clusterstate.CommitOutcome{Result: clusterstate.ResultSuperseded})
	}
}

// followUpgrade keeps one entry for each pair of target versions that an upgrade has worked on.
func (h *recorder) followUpgrade(c *ClusterStatus, applied Applied) {
	e := h.last(func(e clusterstate.HistoryEntry) bool { return e.Upgrade != "" })
	if e != nil && e.Upgrade != applied.Versions {
		h.supersede(e)
		e = nil
	}
	switch u := c.Upgrade; {
	case u == nil && e != nil && c.Ready:
		h.settle(e, clusterstate.CommitOutcome{Result: clusterstate.ResultSuccess})
	case u == nil || u.Stage == "":
	case e == nil || e.Result == clusterstate.ResultSuccess || e.Result == clusterstate.ResultSuperseded:
		if u.Reason != "" {
			h.add(h.newUpgrade(applied))
			h.followUpgrade(c, applied)
		}
	case c.fails(u.Reason):
		h.settle(e, outcome(clusterstate.ResultFailure, u.Reason, c.Message))
	}
}

// newUpgrade returns the entry of an upgrade, with the changes that wait for it and the newest of their commits.
func (h *recorder) newUpgrade(applied Applied) clusterstate.HistoryEntry {
	upgrade := clusterstate.HistoryEntry{Commit: h.last(isApplied).Commit, Upgrade: applied.Versions}
	var phrases []string
	for _, e := range h.open() {
		if e.Changes != nil && len(e.Changes.Upgrade) > 0 && applied.Fates[e.Hash] == Kept {
			phrases = append(phrases, e.Changes.Upgrade...)
			upgrade.Commit = e.Commit
			upgrade.Changes = &clusterstate.Changes{Machines: e.Changes.Machines, Upgrade: phrases}
		}
	}
	return upgrade
}
