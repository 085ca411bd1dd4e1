package journal

import (
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/reconcile/revisions"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// maxSearch is how many commits of the branch are searched for those that have changed a cluster.
const maxSearch = 1000

// NewCommits returns an entry for each commit that has changed the cluster's files, and that the history
// lacks, oldest first.
func (t *Tracer) NewCommits(history []clusterstate.HistoryEntry, state *clusterstate.State) (entries []clusterstate.HistoryEntry) {
	applied := t.Applied().Revision
	steps := slices.Concat(t.missedSteps(history, state), t.Steps())
	steps = xslices.Filter(unrecorded(steps, history), func(s revisions.Step) bool { return s.Touches })
	// dropped is set while the newest accepted commit has no room in the history.
	dropped := false
	for n, step := range steps {
		e := clusterstate.HistoryEntry{Commit: DescribeCommit(step.Revision, t.Scrubber), Pull: step.Pull}
		switch {
		case step.Unchecked:
			e.CommitOutcome = clusterstate.CommitOutcome{Result: clusterstate.ResultSuperseded, Reason: clusterstate.ReasonNotChecked}
		case step.Refused():
			e.CommitOutcome = clusterstate.CommitOutcome{Result: clusterstate.ResultFailure, Reason: "RevisionRefused", Message: t.Scrubber.Text(strings.Join(step.Findings, "; "))}
		case t.FilesOf(step.Revision) == "":
			continue // A later commit has undone this removal of the cluster, so it would never get a result.
		default:
			e.Files = t.FilesOf(step.Revision)
			e.Changes = t.describeChanges(step)
			// Rendering is wasted on an entry that newer ones push out at once. The last success takes one place.
			stays := len(steps)-n < clusterstate.MaxHistory || e.Files == t.FilesOf(applied)
			if stays {
				summarizes := dropped || n > 0 && steps[n-1].Unchecked
				if dropped {
					step.Base = steps[0].Base // No machine has run the commits in between, and no entry describes them.
				}
				e.Changes.Settings, e.Changes.More = t.bounded(t.settingsOfStep(step, summarizes))
			}
			dropped = !stays
		}
		entries = append(entries, e)
	}
	all := slices.Concat(history, entries)
	switch last := status.LastApplied(all); {
	case last == nil || last.Files != t.FilesOf(applied):
		entries = append(entries, t.lastChange(applied))
	case state.Revision.Refused == nil && status.LastCommit(all).Files == "": // The end of a refusal needs an answer too.
		entries = append(entries, clusterstate.HistoryEntry{Commit: DescribeCommit(applied, t.Scrubber), Files: last.Files})
	}
	return entries
}

// unrecorded returns the steps after the one that the history has last recorded.
func unrecorded(steps []revisions.Step, history []clusterstate.HistoryEntry) []revisions.Step {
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
func (t *Tracer) lastChange(applied *gitsource.Revision) clusterstate.HistoryEntry {
	files, commit := t.FilesOf(applied), applied
	for range maxSearch {
		parent := t.parentOf(commit)
		if parent == nil || t.FilesOf(parent) != files || t.isBroken(parent) {
			break
		}
		commit = parent
	}
	return clusterstate.HistoryEntry{Commit: DescribeCommit(commit, t.Scrubber), Files: files}
}

// isBroken reports whether a commit has a file that stops the cluster, which its digest need not show.
func (t *Tracer) isBroken(commit *gitsource.Revision) bool {
	return slices.ContainsFunc(t.Commits.Load(commit).Problems, func(p schema.Problem) bool {
		return p.Kind != schema.KindOperation && (p.Cluster == "" || p.Cluster == t.Cluster)
	})
}

// InheritsRefusal reports whether the newest commit is refused only for the mistake of an earlier one.
func (t *Tracer) InheritsRefusal(refused *clusterstate.RefusedRevision) bool {
	steps := t.Steps()
	if refused == nil || len(steps) == 0 {
		return false
	}
	newest := steps[len(steps)-1]
	return newest.Revision.Commit == refused.Commit && !newest.Touches
}

// changeBetween compares two commits. It returns the zero Change if the clone lacks either.
func (t *Tracer) changeBetween(from, to string) revisions.Change {
	span := [2]string{from, to}
	if change, known := t.changes[span]; known {
		return change
	}
	earlier, err := t.Source.At(from)
	if err != nil {
		return revisions.Change{}
	}
	later, err := t.Source.At(to)
	if err != nil {
		return revisions.Change{}
	}
	if t.changes == nil || len(t.changes) >= maxCachedChanges {
		t.changes = map[[2]string]revisions.Change{}
	}
	before, after := t.Commits.LoadToCompare(earlier), t.Commits.LoadToCompare(later)
	t.changes[span] = t.withBundleChange(after.ChangeSince(before, t.Cluster), before, after)
	return t.changes[span]
}

// maxCachedChanges bounds Tracer.changes.
const maxCachedChanges = 200

// parentOf returns the commit before one on the cluster's way, or nil if the clone has none.
func (t *Tracer) parentOf(commit *gitsource.Revision) *gitsource.Revision {
	if len(commit.Parents) == 0 {
		return nil
	}
	parent, err := t.Source.At(t.mainlineOf(commit))
	if err != nil {
		return nil
	}
	return parent
}

// FilesOf identifies the cluster's files as its history does. It returns "" if the commit lacks the cluster.
func (t *Tracer) FilesOf(commit *gitsource.Revision) string {
	contents := t.Applied()
	if contents == nil || contents.Revision.Commit != commit.Commit { // Each pass asks for the applied commit, which the cache may have dropped.
		contents = t.Commits.Load(commit)
	}
	if contents.Fleet.Cluster(t.Cluster) == nil {
		return ""
	}
	return fmt.Sprintf("%.8x", contents.Declared(t.Cluster))
}

// DescribeCommit returns a commit for people, without secrets.
func DescribeCommit(commit *gitsource.Revision, scrubber *scrub.Scrubber) clusterstate.Commit {
	text := func(s string) string { return printable.Truncate(printable.Text(scrubber.Text(s)), 120) }
	return clusterstate.Commit{Hash: commit.Commit, Subject: text(commit.Subject), Author: text(commit.Author)}
}
