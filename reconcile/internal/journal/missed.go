package journal

import (
	"slices"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/reconcile/revisions"
	"ichor.maesh.dev/statefile/clusterstate"
)

// maxMissedCommits is how many commits are validated again to complete a history.
const maxMissedCommits = 200

// missedSteps returns the steps between the history's last applied commit and the current selection. They are
// missing if a process has ended after it stored the state, and before it stored the history.
func (t *Tracer) missedSteps(history []clusterstate.HistoryEntry, state *clusterstate.State) []revisions.Step {
	last := status.LastApplied(history)
	steps := t.Steps()
	if last == nil || slices.ContainsFunc(steps, func(s revisions.Step) bool { return s.Revision.Commit == last.Hash }) {
		return nil
	}
	reached := t.Applied().Revision
	if len(steps) > 0 {
		reached = steps[0].Base
	}
	if files := t.FilesOf(reached); files == last.Files || files == "" {
		return nil
	}
	base, commits := t.commitsBetween(last.Hash, reached, maxMissedCommits)
	if len(commits) == 0 {
		return nil
	}
	missed := t.Commits.Retrace(t.Cluster, base, commits, revisions.EvidenceOf(state, state))
	if missed[len(missed)-1].Refused() {
		return nil // The cluster has applied that commit, so these are not the results that it got.
	}
	return missed
}

// commitsBetween returns the commit from, and those after it up to to, oldest first. It returns nil if from is not
// among the limit nearest ancestors.
func (t *Tracer) commitsBetween(from string, to *gitsource.Revision, limit int) (base *gitsource.Revision, commits []*gitsource.Revision) {
	for at := to; at != nil && len(commits) <= limit; at = t.parentOf(at) {
		if at.Commit == from {
			slices.Reverse(commits)
			return at, commits
		}
		commits = append(commits, at)
	}
	return nil, nil
}
