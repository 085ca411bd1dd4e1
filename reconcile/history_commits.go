package reconcile

import (
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/internal/report/status"
	"ichor.maesh.dev/reconcile/internal/revisions"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// maxOriginSearch is how many commits are searched for the last one that changed a cluster, if its history lacks that.
const maxOriginSearch = 1000

// newCommits returns an entry for each commit that has changed the cluster's files, and that the history
// lacks, oldest first.
func (hk *historyKeeper) newCommits(history []statefile.HistoryEntry, state *statefile.State) (entries []statefile.HistoryEntry) {
	applied := hk.revision.contents().Revision
	steps := slices.Concat(hk.missedSteps(history, state), hk.revision.steps())
	steps = xslices.Filter(unrecorded(steps, history), func(s revisions.Step) bool { return s.Touches })
	for n, step := range steps {
		e := statefile.HistoryEntry{Commit: describeCommit(step.Revision, hk.scrubber), Pull: step.Pull}
		switch {
		case step.Unchecked:
			e.CommitOutcome = statefile.CommitOutcome{Result: statefile.ResultSuperseded, Reason: statefile.ReasonNotChecked}
		case step.Refused():
			e.CommitOutcome = statefile.CommitOutcome{Result: statefile.ResultFailure, Reason: "RevisionRefused", Message: hk.scrubber.Text(strings.Join(step.Findings, "; "))}
		case hk.filesOf(step.Revision) == "":
			continue // A later commit has undone this removal of the cluster, so it would never get a result.
		default:
			e.Files = hk.filesOf(step.Revision)
			e.Changes = hk.describeChanges(step, n > 0 && steps[n-1].Unchecked)
		}
		entries = append(entries, e)
	}
	all := slices.Concat(history, entries)
	switch last := status.LastApplied(all); {
	case last == nil || last.Files != hk.filesOf(applied):
		entries = append(entries, hk.lastChange(applied))
	case state.Revision.Refused == nil && status.LastCommit(all).Files == "": // The end of a refusal needs an answer too.
		entries = append(entries, statefile.HistoryEntry{Commit: describeCommit(applied, hk.scrubber), Files: last.Files})
	}
	return entries
}

// unrecorded returns the steps after the one that the history has last recorded.
func unrecorded(steps []revisions.Step, history []statefile.HistoryEntry) []revisions.Step {
	for _, e := range slices.Backward(history) {
		if e.Upgrade != "" {
			continue
		}
		refused := e.Files == ""
		n := slices.IndexFunc(steps, func(s revisions.Step) bool {
			return s.Revision.Commit == e.Hash && s.Refused() == refused // A refused commit may be accepted later.
		})
		// An unsigned or force-pushed commit is refused without being a step, so an earlier entry decides.
		if n >= 0 || !refused {
			return steps[n+1:]
		}
	}
	return steps
}

// lastChange returns the entry of the commit that gave the cluster its applied files. It is for a new
// history, and for one that has missed commits. It lists no settings, because the commit's parent may
// have been refused for a secret in plain text.
func (hk *historyKeeper) lastChange(applied *gitsource.Revision) statefile.HistoryEntry {
	files, commit := hk.filesOf(applied), applied
	for range maxOriginSearch {
		parent := hk.parentOf(commit)
		if parent == nil || hk.filesOf(parent) != files || hk.isBroken(parent) {
			break
		}
		commit = parent
	}
	return statefile.HistoryEntry{Commit: describeCommit(commit, hk.scrubber), Files: files}
}

// isBroken reports whether a commit has a file that stops the cluster, which its digest need not show.
func (hk *historyKeeper) isBroken(commit *gitsource.Revision) bool {
	return slices.ContainsFunc(hk.commits.Load(commit).Problems, func(p schema.Problem) bool {
		return p.Kind != schema.KindOperation && (p.Cluster == "" || p.Cluster == hk.name)
	})
}

// inheritsRefusal reports whether the newest commit is refused only for the mistake of an earlier one.
func (hk *historyKeeper) inheritsRefusal(refused *statefile.RefusedRevision) bool {
	steps := hk.revision.steps()
	if refused == nil || len(steps) == 0 {
		return false
	}
	newest := steps[len(steps)-1]
	return newest.Revision.Commit == refused.Commit && !newest.Touches
}

// changeBetween compares two commits. It returns the zero Change if the clone lacks either.
func (hk *historyKeeper) changeBetween(from, to string) revisions.Change {
	span := [2]string{from, to}
	if change, known := hk.changes[span]; known {
		return change
	}
	earlier, err := hk.source.At(from)
	if err != nil {
		return revisions.Change{}
	}
	later, err := hk.source.At(to)
	if err != nil {
		return revisions.Change{}
	}
	if hk.changes == nil || len(hk.changes) >= maxCachedChanges {
		hk.changes = map[[2]string]revisions.Change{}
	}
	hk.changes[span] = hk.commits.LoadToCompare(later).ChangeSince(hk.commits.LoadToCompare(earlier), hk.name)
	return hk.changes[span]
}

// maxCachedChanges bounds historyKeeper.changes.
const maxCachedChanges = 200

// parentOf returns the commit before one on the cluster's way, or nil if the clone has none.
func (hk *historyKeeper) parentOf(commit *gitsource.Revision) *gitsource.Revision {
	if len(commit.Parents) == 0 {
		return nil
	}
	parent, err := hk.source.At(hk.mainlineOf(commit))
	if err != nil {
		return nil
	}
	return parent
}

// filesOf identifies the cluster's files as its history does. It returns "" if the commit lacks the cluster.
func (hk *historyKeeper) filesOf(commit *gitsource.Revision) string {
	contents := hk.revision.contents()
	if contents == nil || contents.Revision.Commit != commit.Commit { // Each pass asks for the applied commit, which the cache may have dropped.
		contents = hk.commits.Load(commit)
	}
	if contents.Fleet.Cluster(hk.name) == nil {
		return ""
	}
	return fmt.Sprintf("%.8x", contents.Declared(hk.name))
}
