package journal

import (
	"slices"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/reconcile/revisions"
	"ichor.maesh.dev/statefile/clusterstate"
)

// mainlineOf returns the parent through which the cluster has reached a commit, which must have one.
func (t *Tracer) mainlineOf(commit *gitsource.Revision) string {
	recorded := func(e clusterstate.HistoryEntry) bool { return e.Pull && e.Hash == commit.Commit }
	current := func(s revisions.Step) bool { return s.Pull && s.Revision.Commit == commit.Commit }
	if len(commit.Parents) > 1 && (slices.ContainsFunc(t.Recorded(), recorded) || slices.ContainsFunc(t.Steps(), current)) {
		return commit.Parents[1]
	}
	return commit.Parents[0]
}

// PullsOf returns the value of Progress.Pulls.
func PullsOf(history []clusterstate.HistoryEntry) *[]string {
	var pulls []string
	for _, e := range history {
		if e.Pull {
			pulls = append(pulls, e.Hash)
		}
		if e.Result == clusterstate.ResultSuccess && e.Files != "" {
			pulls = nil
		}
	}
	if pulls == nil {
		return nil
	}
	return &pulls
}
