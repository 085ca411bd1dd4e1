package status

import (
	"slices"
	"time"

	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// The bounds of a cluster's history.
const (
	maxHistory = 100
	maxCause   = 1000
)

// Applied describes what a cluster's applied commit declares.
type Applied struct {
	// Files is a digest of the cluster's files, and Versions names its Talos and Kubernetes versions.
	Files, Versions string
	// Held are the commits that the workloads hold.
	Held []HeldCommit
	// Workloads are the settings of the workload check, or nil.
	Workloads *schema.WorkloadsSpec
}

// AdvanceHistory returns the history after an observation. It does not modify its argument. A
// pending entry has no cause, so that the history changes only when a result does.
func AdvanceHistory(history []statefile.HistoryEntry, c *ClusterStatus, applied Applied, now time.Time) []statefile.HistoryEntry {
	h := recorder{slices.Clone(history), now}
	refused := c.Revision.Refused
	if applied.Files != "" {
		// A commit that only reverts a refused one has the files of the applied one, and needs an answer too.
		newest := h.last(func(e statefile.HistoryEntry) bool { return e.Upgrade == "" })
		repaired := refused == nil && newest != nil && newest.Files == ""
		if current := h.last(isApplied); current == nil || current.Files != applied.Files || repaired {
			h.supersede(current)
			h.add(statefile.HistoryEntry{Commit: c.Commit(c.Revision.Applied), Files: applied.Files})
		}
		h.settle(h.last(isApplied), c.OutcomeOf(c.Revision.Applied))
		h.failHeld(c, applied.Held)
		h.endHolds(c, applied.Workloads)
		h.acceptEndedHolds(c, applied.Workloads)
		h.startHolds(c, applied.Held)
		h.followUpgrade(c, applied.Versions)
	}
	if refused != nil {
		if newest := h.last(func(e statefile.HistoryEntry) bool { return e.Upgrade == "" }); newest == nil || newest.Hash != refused.Commit {
			h.settle(h.add(statefile.HistoryEntry{Commit: c.Commit(refused.Commit)}), c.OutcomeOf(refused.Commit))
		}
	}
	// The applied commit stays, however many refused ones follow it.
	for len(h.entries) > maxHistory {
		oldest := 0
		if h.last(isApplied) == &h.entries[0] {
			oldest = 1
		}
		h.entries = slices.Delete(h.entries, oldest, oldest+1)
	}
	return h.entries
}

// LastSuccess returns the newest commit that succeeded, or nil. That is the applied commit if it
// has the files of a successful one.
func LastSuccess(history []statefile.HistoryEntry, applied statefile.Commit, files string) *statefile.Commit {
	h := recorder{entries: history}
	switch e := h.last(func(e statefile.HistoryEntry) bool { return isApplied(e) && e.Result == statefile.ResultSuccess }); {
	case e == nil:
		return nil
	case e == h.last(isApplied) && e.Files == files:
		return &applied
	default:
		return new(e.Commit)
	}
}

func isApplied(e statefile.HistoryEntry) bool { return e.Files != "" }

type recorder struct {
	entries []statefile.HistoryEntry
	now     time.Time
}

func (h *recorder) last(matches func(statefile.HistoryEntry) bool) *statefile.HistoryEntry {
	for n, e := range slices.Backward(h.entries) {
		if matches(e) {
			return &h.entries[n]
		}
	}
	return nil
}

func (h *recorder) add(e statefile.HistoryEntry) *statefile.HistoryEntry {
	e.StartedAt, e.Result = h.now, statefile.ResultPending
	h.entries = append(h.entries, e)
	return &h.entries[len(h.entries)-1]
}

// settle records a result. A success is final, and a failure lasts until a retry has succeeded.
func (h *recorder) settle(e *statefile.HistoryEntry, o statefile.CommitOutcome) {
	if o.Result != statefile.ResultPending && e.Result != statefile.ResultSuccess && e.Result != o.Result {
		o.Message = printable.Truncate(o.Message, maxCause)
		e.CommitOutcome, e.FinishedAt = o, h.now
	}
}

func (h *recorder) supersede(e *statefile.HistoryEntry) {
	if e != nil && e.Result == statefile.ResultPending {
		h.settle(e, statefile.CommitOutcome{Result: statefile.ResultSuperseded})
	}
}

// followUpgrade keeps one entry for each pair of target versions that an upgrade has worked on.
func (h *recorder) followUpgrade(c *ClusterStatus, versions string) {
	e := h.last(func(e statefile.HistoryEntry) bool { return e.Upgrade != "" })
	if e != nil && e.Upgrade != versions {
		h.supersede(e)
		e = nil
	}
	switch u := c.Upgrade; {
	case u == nil && e != nil && c.Ready:
		h.settle(e, statefile.CommitOutcome{Result: statefile.ResultSuccess})
	case u == nil || u.Stage == "":
	case e == nil || e.Result == statefile.ResultSuccess || e.Result == statefile.ResultSuperseded:
		if u.Reason != "" {
			h.add(statefile.HistoryEntry{Commit: c.Commit(c.Revision.Applied), Upgrade: versions})
			h.followUpgrade(c, versions)
		}
	case c.fails(u.Reason):
		h.settle(e, outcome(statefile.ResultFailure, u.Reason, c.Message))
	}
}
